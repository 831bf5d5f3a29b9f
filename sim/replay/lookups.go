package replay

import (
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

const (
	maxLookups  = 2000 // size limit of the sample
	maxFailures = 200  // wrong or failed lookups that are kept in addition to the sample
)

// lookups is an even sample of the workload's lookups. Whenever it is full, every second lookup is dropped.
type lookups struct {
	open     map[int]*lookup // by operation number
	finished int
	stride   int
	sample   []*lookup
	failures []*lookup
}

type lookup struct {
	number      int // in order of completion
	begin, end  time.Duration
	key         ring.ID
	from, owner *member // owner is nil if the lookup failed
	outcome     sim.Outcome
	hops        []hop
}

type hop struct {
	node     *member
	via      ring.Via
	end      time.Duration
	answered bool
	retry    bool // the first hop of an attempt other than the first
}

func (r *Recorder) attempted(a sim.LookupAttempt) {
	if r.room <= 0 {
		return
	}
	l := r.lookups.open[a.Op.Number]
	if l == nil {
		l = &lookup{begin: a.Op.Begin, key: a.Op.ID, from: r.origin(a.Op)}
		r.lookups.open[a.Op.Number] = l
	}
	// A recursive lookup does not time its forwarded hops, so they share the time that is not accounted for.
	rest, untimed := r.world.Now()-a.Begin, 0
	for _, h := range a.Hops {
		if rest -= h.RTT; h.RTT == 0 {
			untimed++
		}
	}
	at := a.Begin
	for i, h := range a.Hops {
		if at += h.RTT; h.RTT == 0 {
			at += max(rest, 0) / time.Duration(untimed)
		}
		l.hops = append(l.hops, hop{r.member(h.Node), h.Via, min(at, r.world.Now()), h.Err == nil, i == 0 && a.Op.Attempts > 1})
	}
}

// origin returns the node of the issuing server that most closely precedes the key.
func (r *Recorder) origin(op *sim.Operation) *member {
	nodes := r.world.Host(op.From).Process().Nodes()
	best := nodes[0]
	for _, n := range nodes[1:] {
		if ring.Between(best.ID, n.ID, op.ID) {
			best = n
		}
	}
	return r.member(best)
}

func (r *Recorder) ended(op *sim.Operation) {
	s := &r.lookups
	l := s.open[op.Number]
	delete(s.open, op.Number)
	if l == nil || op.Outcome == sim.Aborted || r.room <= 0 {
		return
	}
	l.number, l.end, l.outcome = s.finished, op.End, op.Outcome
	s.finished++
	if op.Outcome != sim.Failed {
		l.owner = r.member(op.Owner)
	}
	if op.Outcome != sim.Done && len(s.failures) < maxFailures {
		s.failures = append(s.failures, l)
		return
	}
	for len(s.sample) >= maxLookups {
		s.stride *= 2
		s.sample = slices.DeleteFunc(s.sample, func(l *lookup) bool { return l.number%s.stride != 0 })
	}
	if l.number%s.stride == 0 {
		s.sample = append(s.sample, l)
	}
}
