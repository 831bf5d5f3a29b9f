package rehearsal

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/rehearsal/costs"
)

// A plan for up to smallPlan servers holds for the worst of planDraws drawn rings. A larger plan uses one ring, whose
// many servers already include bad cases.
const smallPlan, planDraws = 16, 10

// Needs is a workload, and the machines that are to run it. Keys and Operations must be positive, and no number may
// be negative.
type Needs struct {
	Keys       int64
	ValueBytes int
	Operations float64 // per second
	ReadShare  float64 // fraction of the operations that are gets; the others are puts

	Cores      float64 // of each server; 0 means those of the measured servers
	SpaceBytes int64   // disk or memory for records on each server; 0 means that of the measured servers
	Bandwidth  int64   // bytes per second that each server can send; 0 if it is not a limit
	Zones      int     // number of equal zones; 0 for none
	Servers    int     // evaluate a ring of this size; 0 finds the smallest size that is enough
}

// planner compares rings of growing size with a workload.
type planner struct {
	Needs
	file *costs.File
	cost costs.Size
	ring *Ring // the settings, without servers

	// What the whole ring needs: space for one replica of all keys, cores, and bytes per second.
	space, cores, unbatchedCores, sent float64
}

// candidate is a ring, and the largest shares that any of its servers has after any single failure.
type candidate struct {
	members      []ring.Server
	stored, work float64
	victim       int // the server whose failure leads to the largest stored share
}

// limit is how much of one resource the busiest server needs, as a fraction of what it has.
type limit struct {
	resource string
	use      float64
}

// Plan says how many servers a workload needs, so that it still fits after any one server has failed. It also returns
// the planned ring, on which further events can be rehearsed. All costs come from the file.
func Plan(ctx context.Context, file *costs.File, needs Needs, seed uint64) (*Answer, *Ring, error) {
	p, within := newPlanner(file, needs)
	p.ring.Servers = []Server{{Addr: "any", VNodes: file.VNodes, Store: file.Store}}
	if err := p.ring.Validate(); err != nil {
		return nil, nil, mismatch("the costs describe an invalid ring: %v", err)
	}
	chosen, previous, err := p.search(ctx, seed)
	if err != nil {
		return nil, nil, err
	}
	a := &Answer{}
	p.tell(chosen, previous, a)
	r := p.describe(chosen)
	m, err := newModel(ctx, r, seed)
	if err != nil {
		return nil, nil, err
	}
	if err := m.tellPlannedFailure(ctx, chosen.victim, a); err != nil {
		return nil, nil, err
	}
	p.tellAssumptions(within, a)
	r.Assumed = []string{"This ring comes from a capacity plan. Its server IDs are drawn, and its keys and load are spread evenly."}
	return a, r, nil
}

func newPlanner(file *costs.File, needs Needs) (p *planner, within bool) {
	p = &planner{Needs: needs, file: file, ring: defaultRing()}
	p.Cores, p.SpaceBytes = cmp.Or(p.Cores, float64(file.Cores)), cmp.Or(p.SpaceBytes, file.SpaceBytes)
	p.cost, within = file.At(needs.ValueBytes)
	total := func(get, put float64) float64 { return p.Operations * (p.ReadShare*get + (1-p.ReadShare)*put) }
	get, put := p.cost.Get, p.cost.Put
	p.space, p.sent = float64(p.Keys)*p.cost.RecordBytes, total(get.SentBytes, put.SentBytes)
	p.cores = total(get.CPU, put.CPU) / 1e6
	p.unbatchedCores = max(p.cores, total(get.UnbatchedCPU, put.UnbatchedCPU)/1e6)
	r := p.ring
	r.Replicas, r.WriteQuorum, r.ReadQuorum, r.Successors = file.Replicas, file.WriteQuorum, file.ReadQuorum, file.Successors
	r.GossipPace, r.RoundTrip, r.SyncLatency = file.GossipPace, file.RoundTrip, file.SyncLatency
	return p, within
}

func (p *planner) spaceName() string {
	if p.file.Store == storeMemory {
		return "memory"
	}
	return "disk"
}

// tightest returns the resource that is closest to its limit on a server with the given shares.
func (p *planner) tightest(stored, work float64) limit {
	limits := []limit{{p.spaceName(), stored * p.space / float64(p.SpaceBytes)}, {"CPU", work * p.cores / p.Cores}}
	if p.Bandwidth > 0 {
		limits = append(limits, limit{"network", work * p.sent / float64(p.Bandwidth)})
	}
	return slices.MaxFunc(limits, func(a, b limit) int { return cmp.Compare(a.use, b.use) })
}

// search grows rings one server at a time until the workload fits or Needs.Servers is reached. It also returns the
// candidate with one server fewer, if it has examined that one.
func (p *planner) search(ctx context.Context, seed uint64) (chosen, previous *candidate, err error) {
	replicas := p.ring.Replicas
	least := math.Ceil(p.tightest(float64(replicas), 1).use) // even if all servers had equal shares, and none failed
	switch {
	case p.Servers != 0 && (p.Servers < replicas || p.Servers > MaxServers):
		return nil, nil, mismatch("the ring must have between %d and %s servers", replicas, count(MaxServers))
	case p.Servers == 0 && least > MaxServers:
		return nil, nil, mismatch("this workload needs at least %s servers, but at most %s can be modeled", count(least), count(MaxServers))
	}
	layouts, members := make([]*ring.Layout, planDraws), make([][]ring.Server, planDraws)
	random := sim.NewRand(seed, "plan", 0)
	for i := range layouts {
		layouts[i] = ring.NewLayout(replicas, p.ring.Successors, nil)
	}
	for n := 1; n <= MaxServers; n++ {
		if n > smallPlan || p.Servers > smallPlan || p.Servers == 0 && least > smallPlan {
			layouts, members = layouts[:1], members[:1]
		}
		for i, layout := range layouts {
			if ctx.Err() != nil {
				return nil, nil, context.Cause(ctx)
			}
			s := p.server(n - 1)
			members[i] = append(members[i], join(layout, ring.Server{VNodes: s.VNodes, Zone: ring.ZoneOf(s.Zone), Addr: s.Addr}, random))
		}
		if n < replicas || n < p.Servers || p.Servers == 0 && float64(n) < least {
			continue
		}
		previous, chosen = chosen, p.examine(members)
		if n == p.Servers || p.tightest(chosen.stored, chosen.work).use <= 1 {
			return chosen, previous, nil
		}
	}
	return nil, nil, mismatch("this workload needs more than %s servers, which is the most that can be modeled", count(MaxServers))
}

// server describes the planned server with an index.
func (p *planner) server(i int) Server {
	s := Server{Addr: fmt.Sprintf("server-%d", i+1), VNodes: p.file.VNodes, Store: p.file.Store, Cores: p.Cores}
	if p.Zones > 0 {
		s.Zone = fmt.Sprintf("zone-%d", i%p.Zones+1)
	}
	return s
}

// examine returns the worst case among rings of the same size.
func (p *planner) examine(rings [][]ring.Server) *candidate {
	c, even := &candidate{}, newDistribution(nil, 1)
	for _, members := range rings {
		visit := func(failed int, d duty, replicas int) {
			if c.work = max(c.work, d.work(replicas)); d.stored > c.stored {
				c.members, c.stored, c.victim = members, d.stored, failed
			}
		}
		placed := p.ring.place(members, nil)
		for _, d := range placed.duties(even) {
			visit(0, d, p.ring.Replicas)
		}
		placed.eachFailure(even, func(failed, _ int, d duty) { visit(failed, d, min(p.ring.Replicas, len(members)-1)) })
	}
	return c
}

func (p *planner) tell(c, previous *candidate, a *Answer) {
	n, first := len(c.members), p.tightest(c.stored, c.work)
	workload := fmt.Sprintf("%s keys with %s-byte values and %s operations per second (%s gets)",
		count(float64(p.Keys)), count(float64(p.ValueBytes)), count(p.Operations), percent(p.ReadShare))
	machines := fmt.Sprintf("%s with %s cores and %s of %s each", plural(n, "server"), short(p.Cores), size(float64(p.SpaceBytes)), p.spaceName())
	switch {
	case p.Servers == 0:
		a.say("%s need %s.", workload, machines)
	case first.use <= 1:
		a.say("%s fit on %s.", workload, machines)
	default:
		a.say("%s do not fit on %s.", workload, machines)
	}
	a.also("The first limit is %s, at %s on the busiest server after one server has failed.", first.resource, short(100*first.use)+"%")
	if unbatched := c.work * p.unbatchedCores; first.use <= 1 && unbatched > p.Cores {
		a.also("Warning: that relies on operations being batched as they were in the measurement. Without batching, CPU would be at %s.",
			count(math.Ceil(100*unbatched/p.Cores))+"%")
	}
	if previous != nil {
		exceeded := p.tightest(previous.stored, previous.work)
		a.also("With %s, %s would be at %s.", plural(n-1, "server"), exceeded.resource, count(math.Ceil(100*exceeded.use))+"%")
	} else if p.Servers == 0 && n == p.ring.Replicas {
		a.also("%s need at least as many servers.", plural(n, "replica"))
	}
	a.say("After that failure, a server needs up to %s of %s and %s cores, and sends up to %s/s.",
		size(c.stored*p.space), p.spaceName(), short(c.work*p.cores), size(c.work*p.sent))
	if p.unbatchedCores > p.cores {
		a.also("If no operations could be batched, it would need %s cores.", short(c.work*p.unbatchedCores))
	}
	keys := float64(p.SpaceBytes) / (c.stored * p.cost.RecordBytes)
	operations := p.Operations / p.tightest(0, c.work).use
	unbatched := min(operations, p.Operations*p.Cores/(c.work*p.unbatchedCores))
	a.also("The ring is full at %s keys, or at %s operations per second (%s without batching).", count(keys), count(operations), count(unbatched))

	a.figure("servers", Calculated, exactly(float64(n)))
	a.figure("fullest_share", Calculated, exactly(c.stored))
	a.figure("busiest_share", Calculated, exactly(c.work))
	a.figure("space_bytes", Calculated, exactly(c.stored*p.space))
	a.figure("cores", Calculated, Span{c.work * p.cores, c.work * p.cores, c.work * p.unbatchedCores})
	a.figure("sent_bytes_per_second", Calculated, exactly(c.work*p.sent))
	a.figure("most_keys", Calculated, exactly(keys))
	a.figure("most_operations_per_second", Calculated, Span{unbatched, operations, operations})
}

// describe returns the candidate as a Ring that carries the workload.
func (p *planner) describe(c *candidate) *Ring {
	r := *p.ring
	recordBytes := float64(node.Record{}.Size() + p.file.KeyBytes + p.ValueBytes)
	r.Data = []Segment{{Through: formatPosition(math.MaxUint64), Records: p.Keys, Bytes: int64(min(float64(p.Keys)*recordBytes, 1<<62))}}
	r.Servers = nil
	for i, d := range r.place(c.members, nil).duties(newDistribution(nil, 1)) {
		s, work := p.server(i), d.work(r.Replicas)
		s.ID, s.UsedBytes = hex.EncodeToString(c.members[i].ID[:]), int64(min(d.stored*p.space, float64(p.SpaceBytes)))
		s.FreeBytes, s.CPU, s.SentBytes = p.SpaceBytes-s.UsedBytes, round3(work*p.cores), math.Round(work*p.sent)
		s.Reads, s.Writes = round3(d.owned*p.Operations*p.ReadShare), round3(d.owned*p.Operations*(1-p.ReadShare))
		r.Servers = append(r.Servers, s)
	}
	return &r
}

func round3(x float64) float64 { return math.Round(1000*x) / 1000 }

// tellPlannedFailure says what the failure of one server does to a planned ring.
func (m *model) tellPlannedFailure(ctx context.Context, victim int, a *Answer) error {
	failed := m.down()
	failed[victim] = true
	f := m.fail(failed)
	m.tellAvailability(f, a)
	last := len(a.Paragraphs) - 1
	a.Paragraphs[last] = fmt.Sprintf("Suppose that %s fails. %s", m.Servers[victim].Addr, a.Paragraphs[last])
	if err := m.tellFailover(ctx, []int{victim}, f, a); err != nil {
		return err
	}
	m.tellCopying(f, a)
	m.tellExposure(f, a)
	return nil
}

func (p *planner) tellAssumptions(within bool, a *Answer) {
	smallest, largest := p.file.Sizes[0], p.file.Sizes[len(p.file.Sizes)-1]
	a.Assumed = append(a.Assumed,
		fmt.Sprintf("The costs were measured on %s with %s, at most %s keys of %d bytes, and values of %s to %s bytes. "+
			"They stay the same for more servers, cores and keys.", plural(p.file.Servers, "server"), plural(p.file.Clients, "client"),
			count(float64(smallest.Keys)), p.file.KeyBytes, count(float64(smallest.ValueBytes)), count(float64(largest.ValueBytes))),
		"Keys and operations are spread evenly, without large hash tags or hot keys, and the servers join one after another. "+
			"The plan has no reserve beyond one failed server.")
	if p.Zones > 1 {
		a.Assumed = append(a.Assumed, `The plan has no reserve for the loss of a whole zone. To check that, rehearse "kill zone zone-1" on its ring.yaml.`)
	}
	if !within {
		a.Assumed = append(a.Assumed, "The value size is outside the measured sizes, so the costs are extrapolated. Measure again with that --size.")
	}
	if p.file.Store != storeMemory {
		a.cannotKnow("whether the disks keep up, especially with data that is larger than memory")
	}
	if p.Bandwidth == 0 {
		a.cannotKnow("whether the network keeps up (set --bandwidth)")
	}
	a.cannotKnow("the additional cost of the Redis and memcached protocols", "latencies")
}
