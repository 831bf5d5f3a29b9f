package wire

import (
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// Conditional operations and operations with an expiry have their own message, ChangeRequest. A server that does not
// know an operation must reject it. If the condition were an extra field of a put, such a server would ignore the field
// and apply the put unconditionally.

// needsChangeRequest reports whether an operation is sent as a ChangeRequest.
func needsChangeRequest(op *node.Op) bool { return op.Conditional() || op.Expiring() }

// changeKinds maps each ChangeKind to its kind of operation.
var changeKinds = [...]node.Kind{
	chordv1.ChangeKind_CHANGE_KIND_PUT:       node.OpPut,
	chordv1.ChangeKind_CHANGE_KIND_DELETE:    node.OpDelete,
	chordv1.ChangeKind_CHANGE_KIND_INCREMENT: node.OpIncrement,
	chordv1.ChangeKind_CHANGE_KIND_APPEND:    node.OpAppend,
	chordv1.ChangeKind_CHANGE_KIND_PREPEND:   node.OpPrepend,
	chordv1.ChangeKind_CHANGE_KIND_MANIFEST:  node.OpManifest,
	chordv1.ChangeKind_CHANGE_KIND_TOUCH:     node.OpTouch,
	chordv1.ChangeKind_CHANGE_KIND_SEVERAL:   node.OpTxn,
	chordv1.ChangeKind_CHANGE_KIND_PROGRAM:   node.OpProgram,
}

func changeRequest(op node.Op, direct bool) *chordv1.ChangeRequest {
	m := &chordv1.ChangeRequest{
		Key: op.Key, Value: op.Value, Level: levelToProto(op.Level), Direct: direct, Request: requestToProto(&op.Request), Retry: op.Retry, AgeMs: ageToProto(op.Age),
		Condition: chordv1.Condition(op.If), Version: VersionToProto(op.Version), Add: op.Add, Initial: op.Initial,
		TtlNs: int64(op.TTL), Expires: op.Expires, Flags: op.Flags, Form: uint32(op.Form), Strict: op.Strict, Shrinks: op.Shrinks,
		DeadlineMs: op.Deadline, IssuedMs: op.Issued,
	}
	for i, kind := range changeKinds {
		if kind == op.Kind {
			m.Kind = chordv1.ChangeKind(i)
		}
	}
	return m
}

// ChangeFromProto decodes a ChangeRequest.
func ChangeFromProto(m *chordv1.ChangeRequest) (node.Op, error) {
	if k := m.GetKind(); k < chordv1.ChangeKind_CHANGE_KIND_PUT || int(k) >= len(changeKinds) {
		return node.Op{}, BadField("kind", "%d is not a known kind of change", int32(k))
	}
	if c := m.GetCondition(); c < chordv1.Condition_CONDITION_ALWAYS || c > chordv1.Condition_CONDITION_IF_VERSION {
		return node.Op{}, BadField("condition", "%d is not a known condition", int32(c))
	}
	level, err := levelFromProto(m.GetLevel())
	if err != nil {
		return node.Op{}, err
	}
	request, err := requestFromProto("request", m.GetRequest())
	if err != nil {
		return node.Op{}, err
	}
	form, err := formFromProto("form", m.GetForm())
	op := node.Op{
		Kind: changeKinds[m.GetKind()], Key: m.GetKey(), Value: m.GetValue(), Level: level, Request: request, Retry: m.GetRetry(),
		Age: ageFromProto(m.GetRetry(), m.GetAgeMs()),
		If:  node.Condition(m.GetCondition()), Version: VersionFromProto(m.GetVersion()), Add: m.GetAdd(), Initial: m.GetInitial(),
		TTL: time.Duration(m.GetTtlNs()), Expires: m.GetExpires(), Flags: m.GetFlags(), Form: form, Strict: m.GetStrict(), Shrinks: m.GetShrinks(),
		Floor: m.GetFloor(), Deadline: m.GetDeadlineMs(), Issued: m.GetIssuedMs(),
	}
	if op.Kind == node.OpPut || op.Kind == node.OpManifest {
		op.Value = valueFromProto(op.Value, true)
	}
	if err == nil && !needsChangeRequest(&op) {
		err = BadField("condition", "missing, although the field is required")
	}
	return op, err
}

// ChangeToProto encodes a Change response. If omitOwner is true, the response does not name the key's owner.
func ChangeToProto(r node.Result, omitOwner bool) *chordv1.ChangeResponse {
	return &chordv1.ChangeResponse{
		Existed: r.Found, Version: VersionToProto(r.Version), Acks: uint32(r.Acks), Served: servedToProto(r, omitOwner), Number: r.Number,
		Expires:  r.Expires,
		Replaced: r.Replaced, Fresh: r.Fresh, Reply: r.Value,
	}
}

// conflictToProto encodes a failed condition. It returns nil if e is nil.
func conflictToProto(e *node.ConditionError) *chordv1.Conflict {
	if e == nil {
		return nil
	}
	return &chordv1.Conflict{Kind: uint32(e.Conflict), Found: e.Found, Version: VersionToProto(e.Version)}
}

func conflictFromProto(m *chordv1.Conflict) *node.ConditionError {
	return &node.ConditionError{Conflict: node.Conflict(m.GetKind()), Found: m.GetFound(), Version: VersionFromProto(m.GetVersion())}
}
