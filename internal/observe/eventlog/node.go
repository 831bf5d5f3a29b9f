package eventlog

import (
	"strings"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Events returns events that are kept in a Log, and then handed on to next. All fields of next that are kept must be
// set.
func Events(l *Log, next node.Events) node.Events {
	e := next
	e.Joined = func(n ring.Ref) {
		l.Add(Event{Kind: Joined, Node: n.ID.String()})
		next.Joined(n)
	}
	e.NeighborsChanged = func(old, new ring.View) {
		succ := new.Self
		if len(new.Succs) > 0 {
			succ = new.Succs[0]
		}
		l.Add(Event{Kind: Neighbors, Node: new.Self.ID.String(), Pred: new.Pred.ID.String(), Succ: succ.ID.String()})
		next.NeighborsChanged(old, new)
	}
	e.PeerFailed = func(peer ring.Ref, err error) {
		l.Add(Event{Kind: Unreachable, Peer: peer.ID.String(), Addr: peer.Addr, Error: err.Error()})
		next.PeerFailed(peer, err)
	}
	var closed sync.Map // node to who was missed when it last said so
	e.Closed = func(n ring.Ref, why *node.ClosedError) {
		c := Event{Kind: Closed, Node: n.ID.String()}
		for _, m := range why.Missed {
			c.Missed = append(c.Missed, m.Addr)
		}
		if why.Err != nil {
			c.Error = strings.ReplaceAll(why.Err.Error(), "\n", "; ")
		}
		missed := strings.Join(c.Missed, " ")
		if was, before := closed.Swap(n.ID, missed); !before || was != missed { // else it is as it was
			l.Add(c)
		}
		next.Closed(n, why)
	}
	e.Opened = func(n ring.Ref, arc ring.Arc, took time.Duration) {
		kind := Owned
		if _, before := closed.LoadAndDelete(n.ID); before {
			kind = Opened
		}
		l.Add(Event{Kind: kind, Node: n.ID.String(), TookMS: took.Milliseconds()})
		next.Opened(n, arc, took)
	}
	e.Held = func(n ring.Ref, arc ring.Arc, left time.Duration) {
		l.Add(Event{Kind: Held, Node: n.ID.String(), HeldMS: left.Milliseconds()})
		next.Held(n, arc, left)
	}
	e.Settled = func(n ring.Ref, arc ring.Arc, group []ring.Ref, took time.Duration) {
		l.Add(Event{Kind: Settled, Node: n.ID.String(), TookMS: took.Milliseconds()})
		next.Settled(n, arc, group, took)
	}
	e.Reconciled = func(n, peer ring.Ref, sent, received int, err error) {
		if err != nil || sent+received > 0 { // else all was as it should be, as it is every minute
			c := Event{Kind: Compared, Node: n.ID.String(), Peer: peer.ID.String(), Addr: peer.Addr, Sent: int64(sent), Received: int64(received)}
			if err != nil {
				c.Error = err.Error()
			}
			l.Add(c)
		}
		next.Reconciled(n, peer, sent, received, err)
	}
	e.Moved = func(peer ring.Ref, sent, received, bytes int) {
		l.Move(peer.Addr, sent, received, bytes)
		next.Moved(peer, sent, received, bytes)
	}
	e.Dropped = func(arc ring.Arc, records int) {
		l.Add(Event{Kind: Dropped, Records: int64(records)})
		next.Dropped(arc, records)
	}
	e.Violation = func(n ring.Ref, err error) {
		l.Add(Event{Kind: Violation, Node: n.ID.String(), Error: err.Error()})
		next.Violation(n, err)
	}
	e.ClockAhead = func(ahead time.Duration) {
		l.Add(Event{Kind: Clock, AheadMS: ahead.Milliseconds()})
		next.ClockAhead(ahead)
	}
	return e
}
