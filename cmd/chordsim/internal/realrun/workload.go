package realrun

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/sim"
)

// The simulator uses the same values.
const (
	defaultTimeout = 10 * time.Second
	retryPause     = 200 * time.Millisecond
	preloadRetries = 19
)

// readBackRetries is how often the final read of a key is retried even if the scenario has no time to heal.
const readBackRetries = 5

func timeout(w sim.Workload) time.Duration { return cmp.Or(w.Timeout, defaultTimeout) }
func recursive(w sim.Workload) bool        { return w.Style == node.Recursive.String() }

// dial creates the one client of the run, which has to discover all later servers by itself.
func (p *player) dial() (err error) {
	cfg := rpc.DefaultClientConfig(p.cluster.seeds()...)
	cfg.Access = p.cluster.pass
	// The scenario decides about retries. The client makes none of its own if its backoff would outlast the timeout.
	cfg.BackoffMin, cfg.BackoffMax = math.MaxInt64, math.MaxInt64
	for _, w := range p.scenario.Workload {
		cfg.Timeout = max(cfg.Timeout, timeout(w))
	}
	p.client, err = rpc.NewClient(cfg)
	return err
}

// perform executes an operation, and stores its outcome in op.
func (p *player) perform(ctx context.Context, op *sim.Operation) {
	w := p.scenario.Workload[op.Workload]
	ctx, cancel := context.WithTimeout(ctx, timeout(w))
	defer cancel()
	switch op.Kind {
	case sim.OpPut:
		if op.Begin < w.From+w.Preload {
			w.Retries = preloadRetries
		}
		put := node.Op{Kind: node.OpPut, Key: op.Key, Value: op.Value, Level: op.Level, Request: newRequestID()}
		op.Result, op.Err = withRetries(ctx, p.client.Do, put, w.Retries)
	case sim.OpGet:
		op.Result, op.Err = withRetries(ctx, p.client.Do, node.Op{Kind: node.OpGet, Key: op.Key, Level: op.Level}, w.Retries)
	case sim.OpLookup:
		// As in the simulator, a lookup counts only if its origin is a member of the ring throughout.
		origin := p.cluster.on(op.From)
		member := origin != nil && origin.joined.Load() && origin.running()
		if member {
			op.Hops, op.Err = lookUp(ctx, origin, op, w)
		}
		if !member || !origin.running() {
			op.Outcome = sim.Aborted
			return
		}
	}
	p.finish(op)
}

// withRetries executes an operation, and retries it as the simulator does.
func withRetries(ctx context.Context, do func(context.Context, node.Op) (node.Result, error), op node.Op, retries int) (node.Result, error) {
	began, attempts := time.Now(), retry.Attempts{}
	// Bound: retries.
	for n := 0; ; n++ {
		result, err := do(ctx, op)
		if err == nil {
			return result, nil
		}
		final := attempts.Fail(&op, err)
		if final || n == retries || ctx.Err() != nil {
			return result, fmt.Errorf("attempt %d: %w", n+1, err)
		}
		time.Sleep(retryPause)
		attempts.Prepare(&op, time.Since(began), newRequestID)
	}
}

func newRequestID() (id node.RequestID) {
	rand.Read(id[:]) // never fails
	return id
}

func (p *player) finish(op *sim.Operation) {
	op.End, op.Outcome = time.Since(p.began), sim.Done
	if op.Err != nil {
		op.Outcome = sim.Failed
	}
}

// lookUp makes a server run a lookup. A client's own lookup would not use that server's routing table.
func lookUp(ctx context.Context, origin *server, op *sim.Operation, w sim.Workload) (hops int, err error) {
	request := &chordv1.TraceRequest{Key: op.Key}
	if op.Key == nil {
		request.Key = op.ID[:] // the RPC accepts only keys, so this leads to another random position
	}
	if recursive(w) {
		request.Style = chordv1.LookupStyle_LOOKUP_STYLE_RECURSIVE
	}
	admin := chordv1.NewAdminServiceClient(origin.conn)
	trace, err := admin.Trace(ctx, request)
	for n := 0; n < w.Retries && err != nil && ctx.Err() == nil; n++ {
		time.Sleep(retryPause)
		trace, err = admin.Trace(ctx, request)
	}
	for _, hop := range trace.GetHops() {
		if hop.GetError() == "" {
			hops++
		}
	}
	return hops, err
}

// readAll fills readBack. It retries unavailable keys until the scenario's time to heal is over.
func (p *player) readAll(ctx context.Context) {
	seen := map[string]bool{}
	for _, op := range p.ops {
		if op.Kind == sim.OpPut && op.Outcome == sim.Done && !seen[string(op.Key)] {
			seen[string(op.Key)] = true
			p.readBack = append(p.readBack, &sim.Operation{Kind: sim.OpGet, Key: op.Key, Begin: time.Since(p.began)})
		}
	}
	pending := slices.Clone(p.readBack)
	// Bound: readBackRetries and Scenario.Heal.
	for n := 0; ctx.Err() == nil; n++ {
		keys := make([][]byte, len(pending))
		for i, get := range pending {
			keys[i] = get.Key
		}
		for i, answer := range p.client.GetMany(ctx, keys, node.LevelQuorum) {
			pending[i].Result, pending[i].Err = answer.Result, answer.Err
			p.finish(pending[i])
		}
		pending = slices.DeleteFunc(pending, func(get *sim.Operation) bool { return get.Err == nil })
		over := n >= readBackRetries && time.Since(p.began) >= p.scenario.Duration+p.scenario.Heal
		if len(pending) == 0 || over {
			return
		}
		time.Sleep(retryPause)
	}
}
