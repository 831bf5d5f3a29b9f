package wire

import (
	"math"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func levelToProto(l node.Level) chordv1.Level { return chordv1.Level(l) }

func levelFromProto(l chordv1.Level) (node.Level, error) {
	if l < chordv1.Level_LEVEL_QUORUM || l > chordv1.Level_LEVEL_ALL {
		return 0, BadField("level", "%d is not a consistency level", int32(l))
	}
	return node.Level(l), nil
}

// servedToProto encodes the owner that served an operation. It returns nil if omitOwner is true.
func servedToProto(r node.Result, omitOwner bool) *chordv1.Served {
	if omitOwner || r.Owner.IsZero() {
		return nil
	}
	return &chordv1.Served{Owner: RefToProto(r.Owner), Arc: ArcToProto(r.Arc)}
}

func servedFromProto(m *chordv1.Served) (owner ring.Ref, arc ring.Arc, err error) {
	if m == nil {
		return ring.Ref{}, ring.Arc{}, nil
	}
	if owner, err = RefFromProto("served.owner", m.Owner); err != nil {
		return ring.Ref{}, ring.Arc{}, err
	}
	arc, err = ArcFromProto("served.arc", m.Arc)
	return owner, arc, err
}

// defaultRetryAge is the age assumed for a retry that does not state its age. The clients that omit the age give up
// within this time.
const defaultRetryAge = time.Minute

// ageToProto converts a request's age to milliseconds. It rounds up, because only an underestimate is unsafe: the owner
// could conclude that it would still remember a first attempt, and apply the retry a second time.
func ageToProto(age time.Duration) uint32 {
	return uint32(min((age+time.Millisecond-1)/time.Millisecond, math.MaxUint32))
}

func ageFromProto(retry bool, ms uint32) time.Duration {
	if retry && ms == 0 {
		return defaultRetryAge
	}
	return time.Duration(ms) * time.Millisecond
}

// GetFromProto decodes a Get request.
func GetFromProto(m *chordv1.GetRequest) (node.Op, error) {
	level, err := levelFromProto(m.GetLevel())
	return node.Op{Kind: node.OpGet, Key: m.GetKey(), Level: level, Bare: m.GetBare(), Peek: m.GetPeek(), Budget: m.GetBudget()}, err
}

// PutFromProto decodes a Put request.
func PutFromProto(m *chordv1.PutRequest) (node.Op, error) {
	level, err := levelFromProto(m.GetLevel())
	if err != nil {
		return node.Op{}, err
	}
	request, err := requestFromProto("request", m.GetRequest())
	if err != nil {
		return node.Op{}, err
	}
	form, err := formFromProto("form", m.GetForm())
	return node.Op{
		Kind: node.OpPut, Key: m.GetKey(), Value: valueFromProto(m.GetValue(), true), Level: level, Request: request, Retry: m.GetRetry(),
		Age:   ageFromProto(m.GetRetry(), m.GetAgeMs()),
		Flags: m.GetFlags(), Form: form, Shrinks: m.GetShrinks(), Deadline: m.GetDeadlineMs(), Issued: m.GetIssuedMs(),
	}, err
}

// DeleteFromProto decodes a Delete request.
func DeleteFromProto(m *chordv1.DeleteRequest) (node.Op, error) {
	level, err := levelFromProto(m.GetLevel())
	if err != nil {
		return node.Op{}, err
	}
	request, err := requestFromProto("request", m.GetRequest())
	return node.Op{
		Kind: node.OpDelete, Key: m.GetKey(), Level: level, Request: request, Retry: m.GetRetry(),
		Age: ageFromProto(m.GetRetry(), m.GetAgeMs()), Deadline: m.GetDeadlineMs(), Issued: m.GetIssuedMs(),
	}, err
}

// GetToProto encodes a Get response. If omitOwner is true, the response does not name the key's owner.
func GetToProto(r node.Result, omitOwner bool) *chordv1.GetResponse {
	return setGet(new(chordv1.GetResponse), new(chordv1.Version), r, omitOwner)
}

func setGet(m *chordv1.GetResponse, v *chordv1.Version, r node.Result, omitOwner bool) *chordv1.GetResponse {
	m.Found, m.Value, m.Version, m.Manifest = r.Found, r.Value, setVersion(v, r.Version), r.Manifest
	m.Expires, m.LeftMs = r.Expires, r.Left.Milliseconds()
	m.Flags, m.Form = r.Flags, uint32(r.Form)
	if r.Value == nil {
		m.Size = uint64(r.Size)
	}
	m.Acks, m.Served, m.Undone = uint32(r.Acks), servedToProto(r, omitOwner), r.Undone
	m.Offline = r.Offline
	return m
}

// PutToProto encodes a Put response. If omitOwner is true, the response does not name the key's owner.
func PutToProto(r node.Result, omitOwner bool) *chordv1.PutResponse {
	return setPut(new(chordv1.PutResponse), new(chordv1.Version), r, omitOwner)
}

func setPut(m *chordv1.PutResponse, v *chordv1.Version, r node.Result, omitOwner bool) *chordv1.PutResponse {
	m.Existed, m.Version, m.Offline = r.Found, setVersion(v, r.Version), r.Offline
	m.Acks, m.Served, m.Replaced, m.Fresh = uint32(r.Acks), servedToProto(r, omitOwner), r.Replaced, r.Fresh
	return m
}

// DeleteToProto encodes a Delete response. If omitOwner is true, the response does not name the key's owner.
func DeleteToProto(r node.Result, omitOwner bool) *chordv1.DeleteResponse {
	return &chordv1.DeleteResponse{
		Existed: r.Found, Version: VersionToProto(r.Version), Acks: uint32(r.Acks), Served: servedToProto(r, omitOwner),
		Replaced: r.Replaced, Fresh: r.Fresh, Offline: r.Offline,
	}
}

// GetResult decodes a Get response from the server at addr. bare is true if the request did not ask for the value.
func GetResult(addr string, bare bool, m *chordv1.GetResponse) (node.Result, error) {
	owner, arc, err := servedFromProto(m.GetServed())
	if err != nil {
		return node.Result{}, Malformed(addr, err)
	}
	form, err := formFromProto("form", m.GetForm())
	if err != nil {
		return node.Result{}, Malformed(addr, err)
	}
	return node.Result{
		Found: m.GetFound(), Value: valueFromProto(m.GetValue(), m.GetFound() && !bare), Version: VersionFromProto(m.GetVersion()),
		Expires: m.GetExpires(), Left: time.Duration(m.GetLeftMs()) * time.Millisecond, Acks: int(m.GetAcks()), Manifest: m.GetManifest(), Owner: owner, Arc: arc,
		Flags: m.GetFlags(), Form: form, Size: max(len(m.GetValue()), int(m.GetSize())), Undone: m.GetUndone(),
		Offline: m.GetOffline(),
	}, nil
}
