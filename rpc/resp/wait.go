package resp

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/redis"
	rpcclient "github.com/chordkv/chord/rpc/internal/client"
)

// WAIT first looks at the acknowledgments that the connection's writes had when they committed (written.go). That costs
// nothing, and is enough for a quorum. If the client wants more replicas, WAIT blocks, and asks the owners of the written
// keys how many replicas have all writes that they have committed.

// The pause between two questions doubles from minWaitPause to maxWaitPause. An owner itself waits for the writes in
// flight, so another question is needed only if a replica is down or is being repaired.
const (
	minWaitPause = 10 * time.Millisecond
	maxWaitPause = 500 * time.Millisecond
)

func wait(_ context.Context, s *session, args [][]byte) {
	replicas, ok := redis.ParseInt(args[1])
	timeout, ok2 := redis.ParseInt(args[2])
	want := int(min(max(replicas, 0), math.MaxUint8))
	switch {
	case !ok:
		s.Fail(redis.ErrInteger)
	case !ok2:
		s.Fail(redis.Error("ERR timeout is not an integer or out of range"))
	case timeout < 0:
		s.Fail(redis.Error("ERR timeout is negative"))
	case s.failures != 0:
		s.Integer(0)
		s.failures &^= unknownWrite
	case s.knownReplicas(want) >= want || !s.mayWaitForReplicas():
		s.Integer(int64(s.knownReplicas(want)))
	default:
		limit := time.Duration(min(timeout, math.MaxInt64/int64(time.Millisecond))) * time.Millisecond
		s.waits = func(ctx context.Context) []byte {
			s.awaitReplicas(ctx, want, limit)
			var w redis.Reply
			w.Integer(int64(s.knownReplicas(want)))
			return w.Out
		}
	}
}

// mayWaitForReplicas reports whether WAIT may block. As in Redis, it does not in a transaction. Without a reply, it would
// only hold up the later writes of a client that may be about to disconnect.
func (s *session) mayWaitForReplicas() bool {
	canLearn := s.acks != 0 || s.door.roles != nil
	return canLearn && s.pipeline.exec == nil && s.silent == replies
}

// knownReplicas returns the reply to WAIT as far as this server knows it.
func (s *session) knownReplicas(want int) int {
	if s.acks == 0 { // a client that sees connected_slaves takes 0 for a failure, even if its script has written nothing
		return min(s.door.inSyncReplicas(), max(want, 1))
	}
	return int(s.acks) - 1
}

// awaitReplicas returns when knownReplicas has reached want, when the owners cannot tell, or after the limit, unless that
// is 0. It does not call watchClient, so that a client that has closed its sending side still gets an exact reply.
func (s *session) awaitReplicas(ctx context.Context, want int, limit time.Duration) {
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	s.client.set(func(d *details) { d.blocked = true })
	defer s.client.set(func(d *details) { d.blocked = false })
	// Bound: the client has chosen the limit, and ctx ends if it disconnects.
	for pause := minWaitPause; ; pause = min(2*pause, maxWaitPause) {
		err := s.askOwners(ctx, want) // any other error may pass before the limit
		if errors.Is(err, census.ErrUncounted) || s.knownReplicas(want) >= want {
			return
		}
		if ended := rpcclient.Pause(ctx, pause); ended != nil {
			return
		}
	}
}

// askOwners raises session.acks to what the owners of the written keys report.
func (s *session) askOwners(ctx context.Context, want int) error {
	w := s.written
	if w.empty() {
		return nil
	}
	fewest, complete := math.MaxUint8-1, true
	var mu sync.Mutex
	queries, ctx := errgroup.WithContext(ctx)
	for origin, arcs := range w.arcs(s.door.cfg.Ring.Placement()) {
		query := census.ReplicaQuery{Want: min(want, math.MaxUint8-1), Age: time.Since(time.UnixMilli(w.since)), Origin: origin}
		queries.Go(func() error {
			n, err := s.door.keys.Internal(contract.InModule{}).CountReplicas(ctx, arcs, query)
			mu.Lock()
			defer mu.Unlock()
			fewest, complete = min(fewest, n.Replicas), complete && n.Complete
			return err
		})
	}
	if err := queries.Wait(); err != nil {
		return err
	}
	s.acks = max(s.acks, contract.FewestAcks(fewest+1))
	if complete {
		*w = writtenSlots{}
	}
	return nil
}
