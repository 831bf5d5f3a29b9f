package follow

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/feed"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	// batchPause follows a response with changes, so that a busy owner sends many changes at a time.
	batchPause = 2 * time.Millisecond
	retryPause = heartbeat / 2
	// maxRetryPause is for a server that has never responded, which probably runs an earlier release.
	maxRetryPause = 4 * time.Second
	// deniedPause is for an earlier release in an encrypted ring, which records each call in its audit log.
	deniedPause = 30 * time.Second
	// settleTime is how long Handler.Resumed waits for a write with an unknown outcome to be repaired. Subscribers that
	// read their keys again before then could miss that write.
	settleTime = 5 * time.Second
)

// errWrongServer means that an address leads to a server that advertises another one, as when DNS is stale. Two sources
// for one server would repeat its events, and keep ending each other's leases.
var errWrongServer = errors.New("another server has responded")

// source reads the Log of one server.
type source struct {
	follower         *Follower
	addr             string
	named, responded time.Time // protected by Follower.mu

	reader, received uint64
	behind           bool         // the latest response has not emptied the queue
	confirmed        time.Time    // when the latest confirmation was requested
	owned            []feed.Range // that have been confirmed to this reader
	unknown          time.Time    // when feed.Unknown arrived; zero once that has been reported
}

func (s *source) run() {
	f, retry := s.follower, retryPause
	// Bound: the loop ends with the Follower, or when the ring has forgotten the server.
	for f.life.Err() == nil {
		requested := time.Now()
		q := &chordv1.ReadFeedRequest{Reader: s.reader, Received: s.received, Subject: int32(f.subject)}
		q.WaitMs = uint32(max(s.confirmed.Add(heartbeat).Sub(requested), 0).Milliseconds())
		q.Confirm = q.WaitMs == 0 && !s.behind
		response, ranges, err := s.call(q)
		if keep := f.noteCall(s, err); !keep || f.life.Err() != nil {
			return
		}
		if err != nil {
			switch {
			case errors.Is(err, access.ErrDenied):
				pause(f.life, deniedPause, nil)
			case errors.Is(err, errWrongServer): // each call leaves a reader there
				pause(f.life, maxRetryPause, nil)
			default:
				pause(f.life, retry, nil)
			}
			if s.reader == 0 {
				retry = min(2*retry, maxRetryPause)
			}
			continue
		}
		retry = retryPause
		s.receive(response)
		if s.behind {
			continue // a confirmation counts only together with all changes before it
		}
		if q.Confirm {
			s.confirmed = requested
			if gap := s.noteOwned(ranges); gap {
				f.resumed()
			}
			f.renew(s.reader, ranges, requested)
			f.meet(response.GetAround())
		}
		if len(response.GetKeys()) > 0 {
			pause(f.life, batchPause, nil)
		}
	}
}

// call sends a request, and checks the response.
func (s *source) call(q *chordv1.ReadFeedRequest) (response *chordv1.ReadFeedResponse, ranges []feed.Range, err error) {
	ctx, cancel := context.WithTimeout(s.follower.life, leaseTime)
	defer cancel()
	if local := s.follower.server; s.addr == local.Addr {
		response, err = local.Log.ReadFeed(ctx, q)
	} else {
		response, err = local.Read(ctx, s.addr, q)
	}
	if err != nil {
		return nil, nil, err
	}
	if around := response.GetAround(); len(around) == 0 || around[0] != s.addr {
		return nil, nil, errWrongServer
	}
	if events, keys := len(response.GetEvents()), len(response.GetKeys()); events != keys {
		return nil, nil, wire.BadField("events", "has %d entries for %d keys", events, keys)
	}
	for _, m := range response.GetRanges() {
		arc, err := wire.ArcFromProto("arc", m.GetArc())
		if err != nil {
			return nil, nil, err
		}
		ranges = append(ranges, feed.Range{Arc: arc, Epoch: m.GetEpoch(), Since: m.GetSince(), Doubts: m.GetDoubts(), Doubted: m.GetDoubted()})
	}
	return response, ranges, nil
}

// receive passes the changes of a response to the Handler.
func (s *source) receive(response *chordv1.ReadFeedResponse) {
	if response.GetReader() != s.reader {
		s.follower.endLeases(func(l lease) bool { return l.reader == s.reader })
		s.reader, s.received, s.owned, s.confirmed = response.GetReader(), 0, nil, time.Time{}
	}
	changes := make([]feed.Change, len(response.GetKeys()))
	for i, key := range response.GetKeys() {
		changes[i] = feed.Change{Key: key, Event: feed.Event(response.GetEvents()[i])}
		if changes[i].Event == feed.Unknown && s.unknown.IsZero() {
			s.unknown = time.Now()
		}
	}
	s.received += uint64(len(changes))
	s.behind = response.GetMore()
	if len(changes) > 0 {
		s.follower.handler.Changes(changes)
	}
}

// noteOwned records confirmed ranges, and reports whether they end a gap in the events. A range that is new to the
// reader does, because the last events of its previous owner or reader may be lost.
func (s *source) noteOwned(ranges []feed.Range) (gap bool) {
	settled := true
	for _, r := range ranges {
		settled = settled && !r.Doubted
		continues := func(old feed.Range) bool { return old.Since == r.Since && contains(old.Arc, r.Arc) }
		if !slices.ContainsFunc(s.owned, continues) {
			s.owned = slices.DeleteFunc(s.owned, func(old feed.Range) bool { return len(old.Arc.Overlap(r.Arc)) > 0 })
			s.owned, gap = append(s.owned, r), true
		}
	}
	if !s.unknown.IsZero() && len(ranges) > 0 && (settled || time.Since(s.unknown) > settleTime) {
		s.unknown, gap = time.Time{}, true
	}
	return gap
}

func contains(outer, inner ring.Arc) bool {
	return outer.IsFull() || len(inner.Overlap(ring.Arc{After: outer.Through, Through: outer.After})) == 0
}
