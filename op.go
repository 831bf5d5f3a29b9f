package chord

import (
	"errors"
	"time"

	"github.com/chordkv/chord/node"
)

// Version identifies one revision of a key's value. Each write gives the key a newer version. Versions can be
// compared with ==, and have these methods:
//
//	func (v Version) Newer(w Version) bool // whether v was issued after w
//	func (v Version) IsZero() bool         // whether v stands for no value
//	func (v Version) String() string       // the text that node.ParseVersion reads
type Version = node.Version

// Level is a consistency level: the number of replicas that an operation waits for.
type Level = node.Level

// The consistency levels. With Quorum, the default, a read sees every write that was acknowledged before it started.
const (
	One    = node.LevelOne
	Quorum = node.LevelQuorum
	All    = node.LevelAll
)

// Op is an operation on one key, to be passed to [Client.Batch] or [Client.Txn]. Create an Op with a function such as
// [Get] or [Put]. Each of these functions corresponds to the [Client] method of the same name.
type Op struct {
	op      node.Op
	version *Version // gets that of the value
	offline *bool    // see ReadOffline
}

// Option modifies an operation.
type Option func(*Op)

// WithLevel sets the consistency level of an operation.
func WithLevel(l Level) Option { return func(o *Op) { o.op.Level = l } }

// Forever is the TTL of a key that never expires.
const Forever = node.Forever

// ExpireIn sets the TTL of the key. The TTL must be at least one millisecond.
//
// If you omit this option, the TTL depends on the operation. An Add or an unconditional Put stores a key that never
// expires. All other writes keep the key's current TTL, and so does a Put that has the [IfVersion] option.
func ExpireIn(d time.Duration) Option {
	if d == 0 {
		d = 1 // is refused as too short, when 0 would be taken for no time at all
	}
	return func(o *Op) { o.op.TTL = d }
}

// IfVersion adds a condition to a write or a Touch: the key's current version must be v. If v is the zero Version, the
// condition is that the key must not exist. If the condition does not hold, the operation fails with [ErrConflict].
func IfVersion(v Version) Option {
	return func(o *Op) {
		if o.op.If, o.op.Version = node.IfVersion, v; v.IsZero() {
			o.op.If = node.IfAbsent
		}
	}
}

// ReadVersion makes an operation report the key's version. The version that the operation read or wrote is stored in
// the variable that v points to. If the key does not exist, the variable is set to the zero Version.
func ReadVersion(v *Version) Option { return func(o *Op) { o.version = v } }

// ReadOffline makes an operation report whether a peer has served it without a quorum; see Config.WorkOffline. A read
// may then be stale, and a write may be only on that peer until the peer has a quorum again. Transactions are never served
// offline.
func ReadOffline(offline *bool) Option { return func(o *Op) { o.offline = offline } }

func newOp(op node.Op, key string, options []Option) Op {
	op.Key = []byte(key)
	o := Op{op: op}
	for _, option := range options {
		option(&o)
	}
	return o
}

// Get returns an operation that reads a key. See [Client.Get].
func Get(key string, options ...Option) Op { return newOp(node.Op{Kind: node.OpGet}, key, options) }

// Put returns an operation that sets the value of a key. See [Client.Put].
func Put(key string, value []byte, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpPut, Value: value}, key, options)
}

// Delete returns an operation that removes a key. See [Client.Delete].
func Delete(key string, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpDelete}, key, options)
}

// Add returns an operation that sets the value of a key that does not exist yet. See [Client.Add].
func Add(key string, value []byte, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpPut, Value: value, If: node.IfAbsent}, key, options)
}

// Increment returns an operation that adds to the integer stored in a key. See [Client.Increment].
func Increment(key string, delta int64, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpIncrement, Add: delta}, key, options)
}

// Append returns an operation that appends to the value of a key. See [Client.Append].
func Append(key string, data []byte, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpAppend, Value: data}, key, options)
}

// Touch returns an operation that replaces the TTL of a key. See [Client.Touch].
func Touch(key string, expireIn time.Duration, options ...Option) Op {
	return newOp(node.Op{Kind: node.OpTouch, TTL: expireIn}, key, options)
}

// touchedNothing reports whether err says that there is no key to touch.
func (o Op) touchedNothing(err error) bool {
	var c *node.ConditionError
	return o.op.Kind == node.OpTouch && o.op.If == node.Always && errors.As(err, &c) && c.Conflict != node.Chunked
}
