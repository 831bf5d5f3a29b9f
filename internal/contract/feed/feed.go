package feed

import (
	"context"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/ring"
)

// Change is something that has happened to a key.
type Change struct {
	Key   []byte // with the prefix of its database; nil for Unknown
	Event Event
	// Writer is the kv.Op.Writer of a Written, if the change is by that writer alone. Otherwise it is 0.
	Writer uint64
}

// Sink receives the changes of an owner. It is immutable.
type Sink struct {
	Databases census.Set // in which Written is wanted
	Events    bool       // all other events are wanted
	// Append must neither block nor keep its argument. It may get changes that are not wanted.
	Append func(changes ...Change)
}

// WantsEvents reports whether there is a sink that wants events other than Written.
func (s *Sink) WantsEvents() bool { return s != nil && s.Events }

// Range is a key range whose ownership a quorum has confirmed. If two calls of Owner.ConfirmOwned return the same Range
// and it is not Doubted, the sink has received Written for every key of it that has changed between the calls.
type Range struct {
	Arc    ring.Arc
	Epoch  uint64 // of the latest election that may have changed keys without a report
	Since  uint64 // it stays the same whenever the owner is reelected without another owner in between
	Doubts uint32 // counts the writes that have ended without a quorum
	// Doubted says that reads may come to return another value although no change is reported. For example, repair may
	// still commit a write whose outcome is unknown.
	Doubted bool
}

// Owner is a server as the source of changes.
type Owner interface {
	// SetSink replaces the receiver of the changes. nil turns the feed off.
	SetSink(sink *Sink)
	// ReportExpired reports expired keys to the sink, if the server owns a part of arc. It leaves a large backlog to later
	// calls. It returns false if the server cannot remove expired keys at all, as when its clock is not trusted.
	ReportExpired(ctx context.Context, arc ring.Arc) (works bool)
	// ConfirmOwned returns the server's key ranges that overlap arc. It omits those that no quorum confirms within a
	// second.
	ConfirmOwned(ctx context.Context, arc ring.Arc) []Range
	// Around returns the addresses of the server and its neighbors, which lead to all other servers.
	Around() []string
	Placement() ring.Placement
	MaxKeyBytes() int
}

// maxEvents limits the memory of an Events to a few MiB, however long a script runs.
const maxEvents = 1 << 17

// Events collects the events of commands until those have committed. A nil *Events discards them.
type Events struct{ List []Change }

// Add appends an event, and keeps the key. A list that grows too long ends with Unknown instead.
func (e *Events) Add(key []byte, event Event) {
	switch {
	case e == nil:
	case len(e.List) < maxEvents:
		e.List = append(e.List, Change{Key: key, Event: event})
	default:
		e.List[maxEvents-1] = Change{Event: Unknown}
	}
}

// Reset drops the events.
func (e *Events) Reset() {
	if e != nil {
		e.List = nil
	}
}
