package wire

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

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

	chordv1.ChangeKind_CHANGE_KIND_UNSIGNED_INCREMENT: node.OpIncrement,
}

func changeKindOf(op *node.Op) chordv1.ChangeKind {
	if op.Kind == node.OpIncrement && op.Unsigned {
		return chordv1.ChangeKind_CHANGE_KIND_UNSIGNED_INCREMENT
	}
	return chordv1.ChangeKind(max(slices.Index(changeKinds[:], op.Kind), 0))
}

// appendChange appends the call's operation as a ChangeRequest.
func (c *OpCall) appendChange(b []byte) []byte {
	op := &c.Op
	b, at := begin(b, fieldChange)
	b = appendBytes(b, 1, op.Key)
	b = appendBytes(b, 2, op.Value)
	b = appendUint(b, 3, uint64(levelToProto(op.Level)))
	b = appendBool(b, 4, c.Direct)
	b = appendBytes(b, 5, requestToProto(&op.Request))
	b = appendBool(b, 6, op.Retry)
	b = appendUint(b, 7, uint64(changeKindOf(op)))
	b = appendUint(b, 8, uint64(op.If))
	b = appendVersion(b, 9, op.Version)
	b = appendUint(b, 10, protowire.EncodeZigZag(op.Add))
	b = appendUint(b, 11, protowire.EncodeZigZag(op.Initial))
	b = appendUint(b, 12, protowire.EncodeZigZag(int64(op.TTL)))
	b = appendUint(b, 13, uint64(op.Expires))
	b = appendUint(b, 14, op.Flags)
	b = appendUint(b, 15, uint64(op.Form))
	b = appendBool(b, 16, op.Strict)
	b = appendUint(b, 17, uint64(ageToProto(op.Age)))
	b = appendBool(b, 18, op.Shrinks)
	b = appendUint(b, 19, op.Floor)
	b = appendUint(b, 20, uint64(op.Deadline))
	return end(appendUint(b, 21, uint64(op.Issued)), at)
}

// readChange decodes a ChangeRequest. The key and the value point into the message.
func (c *OpCall) readChange(message []byte) (err error) {
	var m chordv1.ChangeRequest
	var version node.Version
	f := fields{rest: message}
	for f.next() && err == nil {
		switch f.number {
		case 1:
			m.Key = f.bytes
		case 2:
			m.Value = f.bytes
		case 3:
			m.Level = chordv1.Level(f.uint)
		case 4:
			c.Direct = f.uint != 0
		case 5:
			m.Request = f.bytes
		case 6:
			m.Retry = f.uint != 0
		case 7:
			m.Kind = chordv1.ChangeKind(f.uint)
		case 8:
			m.Condition = chordv1.Condition(f.uint)
		case 9:
			version, err = readVersion(f.bytes)
		case 10:
			m.Add = protowire.DecodeZigZag(f.uint)
		case 11:
			m.Initial = protowire.DecodeZigZag(f.uint)
		case 12:
			m.TtlNs = protowire.DecodeZigZag(f.uint)
		case 13:
			m.Expires = int64(f.uint)
		case 14:
			m.Flags = f.uint
		case 15:
			m.Form = uint32(f.uint)
		case 16:
			m.Strict = f.uint != 0
		case 17:
			m.AgeMs = uint32(f.uint)
		case 18:
			m.Shrinks = f.uint != 0
		case 19:
			m.Floor = f.uint
		case 20:
			m.DeadlineMs = int64(f.uint)
		case 21:
			m.IssuedMs = int64(f.uint)
		}
	}
	if err = cmp.Or(f.err, err); err != nil {
		return err
	}
	c.Op, err = ChangeFromProto(&m)
	c.Op.Version = version
	return err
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
		Unsigned: m.GetKind() == chordv1.ChangeKind_CHANGE_KIND_UNSIGNED_INCREMENT,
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
		Replaced: r.Replaced, Fresh: r.Fresh, Reply: r.Value, Offline: r.Offline,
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
