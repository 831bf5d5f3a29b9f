package item

import (
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/node"
)

// The lower half of a value's flags belongs to the client. The meta commands keep their marks in the upper half.
const (
	ClientFlags uint64 = 1<<32 - 1
	Stale       uint64 = 1 << 32 // the value is out of date, and its readers are told so
	Claimed     uint64 = 1 << 33 // one client has been told to replace the value
)

// CAS returns the part of a version that clients see. It tells the versions of a key apart, unless two servers took
// themselves for the owner in the same millisecond.
func CAS(v node.Version) uint64 { return v.Time }

// Unreadable returns why memcached clients cannot read a value, or 0 if they can.
func Unreadable(r *node.Result) node.Conflict {
	switch {
	case r.Found && r.Form != node.Plain:
		return node.WrongForm
	case r.Found && r.Manifest:
		return node.Chunked
	}
	return 0
}

// Kind is the type of an Edit. Servers exchange these numbers.
type Kind uint8

// The kinds of Edit.
const (
	Store   Kind = iota + 1 // cas, or ms with a CAS value
	Append                  // with a CAS value, or creating a missing item
	Prepend                 // likewise
	Delete                  // with a CAS value
	Take                    // gat with a lifetime that is over
	Count                   // incr, decr or ma
	Read                    // mg with a flag that may change the item
	Claim                   // follows a plain mg that has found a stale item without a winner
	Mark                    // md that keeps the item

	lastKind = Mark
)

// Edit is a command whose write depends on the stored item. A nil pointer means that the command lacks that argument.
type Edit struct {
	Kind  Kind
	Key   []byte
	Value []byte  `json:"-"`         // see Edit.Program
	Flags uint64  `json:",omitzero"` // of the item that Store, Append, Prepend or an emptying Mark creates
	CAS   *uint64 `json:",omitzero"` // the item must have this CAS value; required for Store and Delete
	Bare  bool    `json:",omitzero"` // the client does not want the value

	Life    *Lifetime `json:",omitzero"` // replaces the item's expiry; required for Store
	Born    *Lifetime `json:",omitzero"` // creates a missing item
	Soon    *Lifetime `json:",omitzero"` // Read wins an item that expires earlier than this
	Renewed bool      `json:",omitzero"` // Soon is compared with Life, and not with the item's expiry

	Stale bool `json:",omitzero"` // Mark makes the item stale, and Store writes a stale item if its CAS value is outdated
	Empty bool `json:",omitzero"` // Mark removes the value

	By      uint64 `json:",omitzero"` // the amount of Count
	Down    bool   `json:",omitzero"`
	Initial uint64 `json:",omitzero"` // the number that Count creates
}

// Outcome is what the client learns from an Edit.
type Outcome struct {
	Refused node.Conflict `json:",omitzero"` // why nothing was written, if that is a failure

	// The item after the edit, as far as the command's reply shows it. For Take, it is the item before the edit.
	Found   bool          `json:",omitzero"`
	Value   []byte        `json:"-"`
	Size    int           `json:",omitzero"`
	Flags   uint64        `json:",omitzero"` // without the Claimed that this edit has set
	Left    time.Duration `json:",omitzero"`
	Version node.Version  `json:",omitzero"` // after a write, the caller of Apply must set it

	Before  time.Duration `json:",omitzero"` // the TTL before the edit, or 0 if there was none
	Expires int64         `json:",omitzero"` // set only if the edit has found an expired item and left it alone
	Missed  bool          `json:",omitzero"` // there was no item before the edit
	Won     bool          `json:",omitzero"` // the client is to replace the item
}

// Apply returns the write that replaces old, or nil if nothing changes. The write has neither a key nor a condition,
// and keeps the item's expiry unless it sets one.
func (e *Edit) Apply(old *node.Result) (write *node.Op, out Outcome) {
	switch e.Kind {
	case Store:
		write, out = e.store(old)
	case Append, Prepend:
		write, out = e.join(old)
	case Delete:
		write, out = e.delete(old)
	case Take:
		write, out = take(old)
	case Count:
		write, out = e.count(old)
	case Read:
		write, out = e.read(old)
	case Claim:
		if old.Flags&Stale != 0 { // otherwise the item has been replaced since, and there is nothing to mark
			write, out = e.read(old)
		}
	case Mark:
		write, out = e.mark(old)
	}
	if out.Before, out.Missed = old.Left, !old.Found; e.Bare {
		out.Value = nil
	}
	return write, out
}

func refuse(why node.Conflict) (*node.Op, Outcome) { return nil, Outcome{Refused: why} }

// show returns the outcome of a read.
func show(old *node.Result) Outcome {
	out := Outcome{Found: old.Found, Value: old.Value, Size: old.Size, Flags: old.Flags, Left: old.Left, Version: old.Version}
	if old.Expired() {
		out.Expires = old.Expires
	}
	return out
}

// mismatch returns why there is no item with the required CAS value, or 0.
func (e *Edit) mismatch(old *node.Result) node.Conflict {
	switch {
	case !old.Found:
		return node.Missing
	case e.CAS != nil && *e.CAS != CAS(old.Version):
		return node.Changed
	}
	return 0
}

func (e *Edit) store(old *node.Result) (*node.Op, Outcome) {
	write := &node.Op{Kind: node.OpPut, Value: e.Value, Flags: e.Flags}
	switch why := e.mismatch(old); {
	case why == 0:
		e.Life.Expire(write)
	case why == node.Changed && e.Stale && *e.CAS < CAS(old.Version):
		write.Flags |= Stale | old.Flags&Claimed // and it expires with the item that it replaces
	default:
		return refuse(why)
	}
	return write, Outcome{Found: true, Size: len(e.Value)}
}

func (e *Edit) join(old *node.Result) (*node.Op, Outcome) {
	write := &node.Op{Kind: node.OpPut, Flags: old.Flags & ClientFlags}
	switch why := e.mismatch(old); {
	case Unreadable(old) != 0:
		return refuse(Unreadable(old))
	case why == node.Missing && e.Born != nil && e.CAS == nil:
		write.Flags = e.Flags
		e.Born.Expire(write)
	case why != 0:
		return refuse(why)
	}
	first, second := old.Value, e.Value
	if e.Kind == Prepend {
		first, second = second, first
	}
	write.Value = slices.Concat(first, second)
	return write, Outcome{Found: true, Size: len(write.Value)}
}

func (e *Edit) delete(old *node.Result) (*node.Op, Outcome) {
	if why := e.mismatch(old); why != 0 {
		return refuse(why)
	}
	return &node.Op{Kind: node.OpDelete}, Outcome{Found: true}
}

func take(old *node.Result) (*node.Op, Outcome) {
	switch why := Unreadable(old); {
	case why != 0:
		return refuse(why)
	case !old.Found:
		return nil, show(old)
	}
	return &node.Op{Kind: node.OpDelete}, show(old)
}

func (e *Edit) count(old *node.Result) (*node.Op, Outcome) {
	write := &node.Op{Kind: node.OpPut, Flags: old.Flags}
	n, isNumber := Unsigned(old.Value)
	life := e.Life
	switch why := e.mismatch(old); {
	case why == node.Missing && e.Born != nil:
		n, life = e.Initial, e.Born
	case why == node.Missing, why == node.Changed && len(old.Value) > 0:
		return refuse(why)
	case Unreadable(old) != 0:
		return refuse(Unreadable(old))
	case !isNumber:
		return refuse(node.NotNumber)
	case e.Down:
		n -= min(n, e.By)
	default:
		n += e.By // wraps around, as in memcached
	}
	if life != nil {
		life.Expire(write)
	}
	write.Value = strconv.AppendUint(nil, n, 10)
	return write, Outcome{Found: true, Value: write.Value, Flags: write.Flags, Left: left(write, old)}
}

func (e *Edit) read(old *node.Result) (*node.Op, Outcome) {
	switch why := Unreadable(old); {
	case why != 0:
		return refuse(why)
	case !old.Found && e.Born == nil:
		return nil, show(old)
	case !old.Found:
		write := &node.Op{Kind: node.OpPut, Flags: Claimed}
		e.Born.Expire(write)
		return write, Outcome{Found: true, Left: left(write, old), Won: true}
	}
	write, out, ttl := &node.Op{Kind: node.OpTouch}, show(old), old.Left
	if e.Renewed {
		ttl = e.Life.Left()
	}
	outdated := old.Flags&Stale != 0 || e.Soon != nil && e.Soon.outlasts(ttl)
	if out.Won = outdated && old.Flags&Claimed == 0; out.Won {
		write = &node.Op{Kind: node.OpPut, Value: old.Value, Flags: old.Flags | Claimed}
	}
	if e.Life != nil {
		e.Life.Expire(write)
	} else if !out.Won {
		return nil, out
	}
	out.Left = left(write, old)
	return write, out
}

func (e *Edit) mark(old *node.Result) (*node.Op, Outcome) {
	if why := e.mismatch(old); why != 0 {
		return refuse(why)
	}
	if why := Unreadable(old); why != 0 {
		return refuse(why)
	}
	write := &node.Op{Kind: node.OpPut, Value: old.Value, Flags: old.Flags & ClientFlags}
	if e.Empty {
		write.Value, write.Flags, write.TTL = nil, e.Flags, node.Forever
	}
	if e.Stale {
		write.Flags |= Stale
	}
	if e.Life != nil {
		write.TTL = 0
		e.Life.Expire(write)
	}
	return write, Outcome{Found: true}
}
