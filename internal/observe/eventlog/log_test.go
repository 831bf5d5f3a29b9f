package eventlog_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// clock is a time that tests set.
type clock struct{ time.Time }

func (c *clock) now() time.Time { return c.Time }

// Who asks for what is new gets each event once, and learns when some are gone for good.
func TestLog(t *testing.T) {
	c := &clock{time.UnixMilli(1_000_000)}
	l := eventlog.New("9c1e", c.now)
	_, last, whole := l.After(0)
	if whole {
		t.Error("a new Log claims to know all that was before it")
	}
	var seen int
	for i := range 3 * eventlog.Size {
		l.Add(eventlog.Event{Kind: eventlog.Dropped, Records: int64(i)})
		if i%1000 > 0 {
			continue
		}
		var events []eventlog.Event
		events, last, whole = l.After(last)
		if !whole {
			t.Fatalf("after %d events: some are missing", i)
		}
		for _, e := range events {
			if e.Records != int64(seen) || e.At != 1_000_000 || e.Process != "9c1e" {
				t.Fatalf("%+v, want number %d", e, seen)
			}
			seen++
		}
	}
	first := last - uint64(seen)
	if events, _, whole := l.After(first); whole || len(events) != eventlog.Size {
		t.Errorf("from the beginning: %d events, whole %v, want the last %d", len(events), whole, eventlog.Size)
	}
	if events, _, whole := l.After(last + eventlog.Size*3); whole || len(events) != eventlog.Size {
		t.Errorf("behind an event that was never there: %d events, whole %v", len(events), whole)
	}
	c.Time = c.Add(time.Hour)
	if events, _, whole := eventlog.New("9c1e", c.now).After(last); whole || len(events) > 0 {
		t.Errorf("after a restart: %v, whole %v", events, whole)
	}
}

// Records that move are one event a peer and quarter of a second, however many batches they are.
func TestMoves(t *testing.T) {
	c := &clock{time.UnixMilli(1_000_000)}
	l := eventlog.New("9c1e", c.now)
	for range 10 {
		l.Move("a:1", 3, 0, 100)
		l.Move("b:1", 0, 2, 50)
		c.Time = c.Add(10 * time.Millisecond)
	}
	if events, _, _ := l.After(0); len(events) > 0 {
		t.Errorf("too early: %v", events)
	}
	c.Time = c.Add(time.Second)
	events, _, _ := l.After(0)
	if len(events) != 2 || events[0].Addr != "a:1" || events[0].Sent != 30 || events[0].Bytes != 1000 || events[1].Received != 20 {
		t.Errorf("%+v", events)
	}
}

// What a node reports is kept, in the words of the API, and handed on.
func TestEvents(t *testing.T) {
	l := eventlog.New("9c1e", func() time.Time { return time.UnixMilli(7) })
	handed := 0
	e := eventlog.Events(l, node.Events{
		PeerFailed: func(ring.Ref, error) { handed++ },
		Reconciled: func(ring.Ref, ring.Ref, int, int, error) { handed++ },
	})
	e.PeerFailed(ring.Ref{ID: ring.ID{0xab}, Addr: "a:1"}, errors.New("refused"))
	e.Reconciled(ring.Ref{}, ring.Ref{}, 0, 0, nil)
	events, _, _ := l.After(0)
	if len(events) != 1 || handed != 2 {
		t.Fatalf("%d events, %d handed on: %v", len(events), handed, events)
	}
	got, err := json.Marshal(events[0])
	want := `{"seq":7,"at":7,"p":"9c1e","k":"unreachable","peer":"ab00000000000000000000000000000000000000","addr":"a:1","error":"refused"}`
	if err != nil || string(got) != want {
		t.Errorf("%s, %v\nwant %s", got, err, want)
	}
}

// Keys that stay closed are told once for each set of processes that are missed; and who owns a place otherwise.
func TestClosed(t *testing.T) {
	l := eventlog.New("9c1e", func() time.Time { return time.UnixMilli(7) })
	e := eventlog.Events(l, node.Events{
		Closed: func(ring.Ref, *node.ClosedError) {},
		Opened: func(ring.Ref, ring.Arc, time.Duration) {},
	})
	n := ring.Ref{ID: ring.ID{0xab}}
	missed := func(addrs ...string) {
		why := &node.ClosedError{Err: errors.Join(errors.New("refused"), errors.New("timeout"))}
		for _, addr := range addrs {
			why.Missed = append(why.Missed, node.Member{Addr: addr})
		}
		e.Closed(n, why)
	}
	e.Opened(n, ring.FullArc(), time.Second)
	missed("a:1", "b:1")
	missed("a:1", "b:1")
	missed("b:1")
	e.Opened(n, ring.FullArc(), time.Second)
	missed("b:1")
	events, _, _ := l.After(0)
	var got []string
	for _, e := range events {
		got = append(got, fmt.Sprint(e.Kind, e.Missed, e.Error, e.TookMS))
	}
	want := []string{"owned[]1000", "closed[a:1 b:1]refused; timeout0", "closed[b:1]refused; timeout0", "opened[]1000", "closed[b:1]refused; timeout0"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
