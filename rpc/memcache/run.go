package memcache

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// noreplyTimeout is the time limit for a write that no client waits for.
const noreplyTimeout = 5 * time.Second

// maxUnawaited is how many requests may be under way before a connection reads no more.
const maxUnawaited = 1024

// errTooLate is the end of a request whose time was up before its turn came. Nothing was applied.
var errTooLate = fmt.Errorf("an earlier command on this key took too long: %w", context.DeadlineExceeded)

// execute runs requests in order per key and concurrently across keys. It returns when all requests that need a reply
// have finished.
func (s *session) execute(ctx context.Context, requests []request) {
	if s.unawaited.none() && !needTurns(requests) {
		s.batch = s.batch[:0]
		for i := range requests {
			if requests[i].op.Kind != 0 {
				s.batch = append(s.batch, &requests[i])
			}
		}
		s.ask(s.admission.InParts(ctx, len(s.batch)), s.batch)
		return
	}
	detached, done := quota.Detach(context.WithoutCancel(ctx))
	patient, cancel := context.WithTimeout(detached, noreplyTimeout)
	var answered, all sync.WaitGroup
	var batch, quiet []*turn
	for _, t := range s.turns(requests) {
		switch {
		case t.before == nil && !t.edits && t.quiet:
			quiet = append(quiet, t)
		case t.before == nil && !t.edits:
			batch = append(batch, t)
		case t.quiet:
			all.Go(func() { s.inTurn(patient, t, func() {}) })
		default:
			answered.Add(1)
			all.Go(func() { s.inTurn(ctx, t, sync.OnceFunc(answered.Done)) })
		}
	}
	if len(quiet) > 0 {
		all.Go(func() {
			defer s.unawaited.tasks.Catch()
			s.executeBatch(patient, quiet)
		})
	}
	all.Add(1) // for the batch
	defer all.Done()
	leaveRoom := s.admission.Detach()
	s.unawaited.tasks.Go(func() {
		all.Wait()
		leaveRoom()
		cancel()
		done()
	})
	s.executeBatch(ctx, batch)
	answered.Wait()
	s.unawaited.tasks.Check()
}

// needTurns reports whether some requests cannot be left to one call of the ring, which has an order on each key
// itself.
func needTurns(requests []request) bool {
	for i := range requests {
		if requests[i].edit != nil || requests[i].quiet {
			return true
		}
	}
	return false
}

// turn has requests on one key that follow each other, all or none of them quiet.
type turn struct {
	key      string
	requests []*request // which belong to the session again when they are answered
	quiet    bool
	edits    bool            // one reads before it writes
	before   <-chan struct{} // ends with the turn before on this key, nil if that has ended
	ended    chan struct{}
}

// turns sorts requests by key, and puts them behind those of earlier runs that are still under way.
func (s *session) turns(requests []request) []*turn {
	var turns []*turn
	latest := make(map[string]*turn, len(requests))
	for i := range requests {
		q := &requests[i]
		if q.op.Kind == 0 && q.edit == nil {
			continue
		}
		t := latest[string(q.op.Key)]
		if t == nil || t.quiet != q.quiet {
			t = &turn{key: string(q.op.Key), quiet: q.quiet, ended: make(chan struct{})}
			t.before = s.unawaited.follow(t)
			latest[t.key] = t
			turns = append(turns, t)
		}
		t.requests = append(t.requests, q)
		t.edits = t.edits || q.edit != nil
	}
	s.unawaited.begin(turns)
	return turns
}

// inTurn carries out the requests of a turn when the one before has ended. It calls answered as soon as all have their
// results, at the end of ctx at the latest, maybe twice.
func (s *session) inTurn(ctx context.Context, t *turn, answered func()) {
	defer s.unawaited.end(t)
	defer answered()
	defer s.unawaited.tasks.Catch()
	if t.before != nil {
		select {
		case <-t.before:
		case <-ctx.Done():
			for _, q := range t.requests {
				q.err = errTooLate
				s.door.settle(ctx, q)
			}
			answered()
			<-t.before // who comes next must not overtake it
			return
		}
	}
	for _, q := range t.requests {
		if q.edit != nil {
			s.door.update(ctx, q)
		} else {
			q.result, q.err = s.door.keys.Do(ctx, q.op)
		}
		s.door.settle(ctx, q)
	}
}

// executeBatch runs turns that have no predecessor to wait for.
func (s *session) executeBatch(ctx context.Context, turns []*turn) {
	var requests []*request
	for _, t := range turns {
		requests = append(requests, t.requests...)
	}
	defer func() {
		for _, t := range turns {
			s.unawaited.end(t)
		}
	}()
	s.ask(ctx, requests)
}

// ask sends requests to the ring in one call.
func (s *session) ask(ctx context.Context, requests []*request) {
	switch len(requests) {
	case 0:
		return
	case 1:
		q := requests[0]
		q.result, q.err = s.door.keys.Do(ctx, q.op)
		s.door.settle(ctx, q)
		return
	}
	ops := make([]node.Op, len(requests))
	for i, q := range requests {
		ops[i] = q.op
	}
	for i, a := range s.door.keys.DoAll(ctx, ops) {
		requests[i].result, requests[i].err = a.Result, a.Err
		s.door.settle(ctx, requests[i])
	}
}

// unawaited knows what is under way of earlier runs of a connection.
type unawaited struct {
	tasks door.Tasks
	mu    sync.Mutex
	open  int                      // requests
	last  map[string]chan struct{} // of each key: ends with its latest turn
}

func (u *unawaited) none() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.last) == 0
}

// follow puts a turn behind the latest of its key. It returns when that ends, nil if there is none.
func (u *unawaited) follow(t *turn) <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.last[t.key]
	if u.last == nil {
		u.last = make(map[string]chan struct{})
	}
	u.last[t.key] = t.ended
	return before
}

func (u *unawaited) begin(turns []*turn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, t := range turns {
		u.open += len(t.requests)
	}
}

// end ends a turn, and forgets it unless another one follows.
func (u *unawaited) end(t *turn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	close(t.ended)
	u.open -= len(t.requests)
	if u.last[t.key] == t.ended {
		delete(u.last, t.key)
	}
}

// limit waits until few enough are under way that the connection may read on.
func (u *unawaited) limit() {
	u.mu.Lock()
	many := u.open >= maxUnawaited
	u.mu.Unlock()
	if many {
		u.tasks.Wait()
	}
}
