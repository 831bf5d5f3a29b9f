package serve

import (
	"context"
	"fmt"
	"time"

	"github.com/chordkv/chord/node/internal/watch"
	"github.com/chordkv/chord/node/kv"
)

// Watch implements Process.Watch. It calls send whenever the key's state differs from the last state that the client
// knows. The version argument is the client's initial state. Changes are not queued, so a slow client gets only the
// newest state.
func (s *Server) Watch(ctx context.Context, key []byte, after kv.Version, send func(kv.Result) error) error {
	op := kv.Op{Kind: kv.OpGet, Key: key}
	// These variables describe what the client knows: lapsed is true if it knows that its latest version has expired,
	// and gone is true if it knows that the key has no value.
	lapsed, gone := false, false
	w := s.replica.Watches().Add(string(key))
	defer s.replica.Watches().Remove(string(key), w)
	// Bound: each iteration waits for a change, or for RepairInterval if none comes.
	for ctx.Err() == nil && s.Context.Err() == nil {
		r, err := s.current(ctx, op, w, after)
		if err != nil {
			return err
		}
		read := s.Steady()
		// The key's version has gone backward, so the version that the client knows was undone. The exception is a
		// deleted key whose tombstone has been purged.
		r.Undone = after.Newer(r.Version) && !(gone && r.Version.IsZero())
		justExpired := r.Version == after && r.Expired() && !lapsed
		if r.Version.Newer(after) || justExpired || r.Undone {
			after = r.Version
			lapsed = r.Expired()
			gone = !r.Found
			if err := send(r); err != nil {
				return err
			}
			if r.Left > 0 { // subtract the time that send took, so that the expiry is reported on time
				r.Left = max(r.Left-kv.Elapsed(read, s.Steady()), time.Millisecond)
			}
		}
		s.awaitChange(ctx, w, r.Left)
	}
	if s.Context.Err() != nil {
		return kv.ErrNotReady
	}
	return fmt.Errorf("watch %q: %w", key, ctx.Err())
}

// current returns the state of a watched key. It reads the key, unless the only change is a write of this server that a
// quorum has acknowledged.
func (s *Server) current(ctx context.Context, get kv.Op, w *watch.Watch, after kv.Version) (r kv.Result, err error) {
	record, ok := w.Acknowledged()
	if !ok || !record.Version.Newer(after) || s.replica.Lapsed(record).Tombstone != record.Tombstone {
		return s.serveApart(ctx, get)
	}
	keyRange := s.owner.Owning(record.Place, &get)
	if keyRange == nil {
		return s.serveApart(ctx, get)
	}
	r.Show(s.replica.Clock.Earliest(), &record, false)
	r.Owner = keyRange.Node.Self
	r.Arc = keyRange.Arc
	r.Acks = len(keyRange.Group)/2 + 1
	return r, nil
}

// serveApart is Serve on another task. A read would double the stack of the watch's own task, which is most of the
// memory of an idle watch.
func (s *Server) serveApart(ctx context.Context, get kv.Op) (r kv.Result, err error) {
	read := func(int) error {
		r, err = s.Serve(ctx, get)
		return nil
	}
	s.Runtime.Gather(1, read, func() bool { return false }, func(int, error) bool { return true })
	return r, err
}

// awaitChange waits until a record is stored under a watched key, or until this server's neighbors change, which may
// change the keys that it owns. It reports whether one of those events has ended the wait.
//
// The wait also ends when the value expires. The duration argument is the time until then, or 0 if the value has no
// TTL. It never lasts longer than RepairInterval, so that an owner that is partitioned from its replicas reads the key
// again and notices the partition.
func (s *Server) awaitChange(ctx context.Context, w *watch.Watch, left time.Duration) bool {
	most := s.Config.RepairInterval
	if left > 0 {
		most = min(most, left)
	}
	ctx, cancel := s.Runtime.WithTimeout(ctx, most)
	defer cancel()
	defer w.StopWaiting()
	return s.Runtime.Await(ctx, func(wake func()) {
		waiting := w.Sleep(wake)
		if !waiting {
			wake()
		}
	}) == nil
}
