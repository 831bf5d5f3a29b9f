package realrun

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/sim"
)

// The simulator uses the same values.
const (
	defaultTimeout = 10 * time.Second
	retryPause     = 200 * time.Millisecond
)

// readBackTime limits one pass over all keys, because each unavailable key takes a whole timeout.
const readBackTime = time.Minute

func timeout(w sim.Workload) time.Duration { return cmp.Or(w.Timeout, defaultTimeout) }
func recursive(w sim.Workload) bool        { return w.Style == node.Recursive.String() }

// dial creates the one client of the run, which has to discover all later servers by itself.
func (p *player) dial() (err error) {
	cfg := rpc.DefaultClientConfig(p.cluster.seeds()...)
	cfg.Access = p.cluster.pass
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
		op.Result, op.Err = p.client.Put(ctx, op.Key, op.Value, op.Level)
	case sim.OpGet:
		op.Result, op.Err = p.client.Get(ctx, op.Key, op.Level)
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
	for retry := 0; retry < w.Retries && err != nil && ctx.Err() == nil; retry++ {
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
	// Bound: Scenario.Heal.
	for pending := slices.Clone(p.readBack); ctx.Err() == nil; time.Sleep(retryPause) {
		keys := make([][]byte, len(pending))
		for i, get := range pending {
			keys[i] = get.Key
		}
		pass, cancel := context.WithTimeout(ctx, readBackTime)
		for i, answer := range p.client.GetMany(pass, keys, node.LevelQuorum) {
			pending[i].Result, pending[i].Err = answer.Result, answer.Err
			p.finish(pending[i])
		}
		cancel()
		pending = slices.DeleteFunc(pending, func(get *sim.Operation) bool { return get.Err == nil })
		if len(pending) == 0 || time.Since(p.began) >= p.scenario.Duration+p.scenario.Heal {
			return
		}
	}
}
