package follow

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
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
	// electionPause follows a confirmation that has omitted a range for which Sync waits, as during an election.
	electionPause = 5 * time.Millisecond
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

var errAbandoned = errors.New("the request was abandoned")

// source reads the Log of one server.
type source struct {
	follower         *Follower
	addr             string
	named, responded time.Time     // protected by Follower.mu
	demanded         chan struct{} // ready when Sync waits for this source

	reader, received uint64
	behind           bool         // the latest response has not emptied the queue
	syncs            uint64       // Follower.syncs before the latest request
	confirmed        time.Time    // when the latest periodic confirmation was requested
	owned            []feed.Range // that have been confirmed to this reader
	unknown          time.Time    // when feed.Unknown arrived; zero once that has been reported
}

func (s *source) run() {
	f, retry := s.follower, retryPause
	// Bound: the loop ends with the Follower, or when the ring has forgotten the server.
	for f.life.Err() == nil {
		q := s.nextRequest()
		requested := time.Now()
		response, ranges, err := s.callUnlessDemanded(q)
		if errors.Is(err, errAbandoned) {
			continue
		}
		if keep := f.noteCall(s, err); !keep || f.life.Err() != nil {
			return
		}
		if err != nil {
			switch {
			case errors.Is(err, access.ErrDenied):
				pace.Pause(f.life, deniedPause, nil)
			case errors.Is(err, errWrongServer): // each call leaves a reader there
				pace.Pause(f.life, maxRetryPause, nil)
			default:
				pace.Pause(f.life, retry, nil)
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
			if !q.Urgent {
				s.confirmed = requested
			}
			if gap := s.noteOwned(ranges); gap {
				f.resumed()
			}
			f.renew(s, ranges, requested)
			f.meet(response.GetAround())
		}
		if len(response.GetKeys()) > 0 || q.Urgent {
			pace.Pause(f.life, batchPause, s.demanded)
		}
	}
}

// nextRequest returns a request that either asks for a confirmation, or waits for changes until one is due.
func (s *source) nextRequest() *chordv1.ReadFeedRequest {
	f := s.follower
	syncs, waiting, overdue := f.demands(s)
	if overdue && !s.behind {
		pace.Pause(f.life, electionPause, nil)
	}
	s.syncs = syncs
	q := &chordv1.ReadFeedRequest{Reader: s.reader, Received: s.received, Subject: int32(f.subject)}
	q.WaitMs = uint32(max(time.Until(s.confirmed.Add(heartbeat)), 0).Milliseconds())
	if waiting && q.WaitMs > 0 {
		q.WaitMs, q.Urgent = 0, true
	}
	q.Confirm = q.WaitMs == 0 && !s.behind
	return q
}

// callUnlessDemanded is like call, but abandons a request that waits for changes as soon as Sync needs the source. The
// changes stay in the queue, as after any lost response. Canceling the RPC would count as a failure in the metrics.
func (s *source) callUnlessDemanded(q *chordv1.ReadFeedRequest) (*chordv1.ReadFeedResponse, []feed.Range, error) {
	if q.WaitMs == 0 {
		return s.call(q)
	}
	var response *chordv1.ReadFeedResponse
	done := make(chan error, 1)
	s.follower.server.Go(func() {
		var err error
		response, _, err = s.call(q)
		done <- err
	})
	select {
	case err := <-done:
		return response, nil, err
	case <-s.demanded:
	case <-s.follower.life.Done():
	}
	return nil, nil, errAbandoned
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
		changes[i] = feed.Change{Key: key, Event: feed.Event(response.GetEvents()[i]), Writer: response.GetWriters()[uint32(i)]}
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
