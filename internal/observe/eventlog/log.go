package eventlog

import (
	"slices"
	"sync"
	"time"
)

// Size is how many events a Log remembers.
const Size = 4096

// movedEvery is for how long the records that go to or come from a peer are summed up in one event.
const movedEvery = 250 * time.Millisecond

// Log remembers the latest events. Their numbers begin with the time at which it was made, in milliseconds: so they
// grow from one Log to the next too, when a process is started again, and whoever asks for those behind an old one gets
// all that there are.
type Log struct {
	process string
	now     func() time.Time

	mu     sync.Mutex
	next   uint64  // number of the next event
	events []Event // the last ones, the oldest first: up to a quarter more than Size, so that few are moved
	moving []Event // kind Moved, one a peer, that are still added to
	since  time.Time
}

// New returns an empty Log of a process, whose id is in hexadecimal digits. now is its clock.
func New(process string, now func() time.Time) *Log {
	return &Log{process: process, now: now, next: uint64(now().UnixMilli())}
}

// Add takes in what has happened just now.
func (l *Log) Add(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settle(l.now())
	l.add(e, l.now())
}

// Keep takes in an event of another Log, with its time and process.
func (l *Log) Keep(e Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.keep(e)
}

// Move takes in that records went to a peer, or came from it.
func (l *Log) Move(addr string, sent, received, bytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.settle(now)
	if len(l.moving) == 0 {
		l.since = now
	}
	at := 0
	for at < len(l.moving) && l.moving[at].Addr != addr {
		at++
	}
	if at == len(l.moving) {
		l.moving = append(l.moving, Event{Kind: Moved, Addr: addr})
	}
	e := &l.moving[at]
	e.Sent, e.Received, e.Bytes = e.Sent+int64(sent), e.Received+int64(received), e.Bytes+int64(bytes)
}

// After returns the events behind the one with a number, the oldest first, and the number of the last one there is.
// whole says that none is missing between.
func (l *Log) After(seq uint64) (events []Event, last uint64, whole bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settle(l.now())
	kept := l.events[max(0, len(l.events)-Size):]
	first := l.next - uint64(len(kept))
	whole = seq+1 >= first && seq < l.next
	if seq < first || seq >= l.next { // the latter is of another Log
		seq = first - 1
	}
	return slices.Clone(kept[seq+1-first:]), l.next - 1, whole
}

// settle turns what has moved into events, when its time is over. The caller holds mu.
func (l *Log) settle(now time.Time) {
	if len(l.moving) == 0 || now.Sub(l.since) < movedEvery {
		return
	}
	for _, e := range l.moving {
		l.add(e, now)
	}
	l.moving = l.moving[:0]
}

func (l *Log) add(e Event, now time.Time) {
	e.At, e.Process = now.UnixMilli(), l.process
	l.keep(e)
}

func (l *Log) keep(e Event) {
	e.Seq = l.next
	l.next++
	if len(l.events) == Size+Size/4 {
		l.events = slices.Delete(l.events, 0, Size/4+1)
	}
	l.events = append(l.events, e)
}
