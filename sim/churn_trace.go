package sim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// tracePlan assigns the servers that the traces of a scenario name to its initial servers.
type tracePlan struct {
	traces  []*Trace          // by churn entry; nil for other kinds
	initial []map[string]int  // by churn entry: the host number for each name that is not a new server
	down    map[int]bool      // hosts that start down, because their first event says so
	names   map[string]string // what the traces call a server, by Host.serverName; new servers are added as they join

	numbered int // initial servers that the traces name by number
	named    int // other servers of the traces that are up at the start
}

// planTraces reads the traces. The first event of a server says whether it is up at the start.
func (s *Scenario) planTraces() (tracePlan, []Problem) {
	p := tracePlan{traces: make([]*Trace, len(s.Churn)), initial: make([]map[string]int, len(s.Churn)), down: map[int]bool{}, names: map[string]string{}}
	if s.Nodes < 1 || s.Nodes > maxNodes {
		return p, nil // Validate reports that
	}
	numbers := s.Nodes
	if s.Nodes == s.defaultNodes { // the traces may have set it, which must not turn further names into numbers
		numbers = DefaultScenario().Nodes
	}
	var v validator
	numbered := map[int]bool{}
	named := make([][]string, len(s.Churn)) // servers that are up at the start, and need a number
	for i, c := range s.Churn {
		if c.File == "" {
			continue
		}
		t, err := ReadTrace(c.File)
		if err == nil {
			err = t.checkEnd(c.From, until(c.Until, s.Duration))
		}
		if err != nil {
			v.bad(fmt.Sprintf("churn[%d].file", i), "%v", err)
			continue
		}
		p.traces[i], p.initial[i] = t, map[string]int{}
		for _, e := range t.firstEvents() {
			n, err := strconv.Atoi(e.Node)
			switch {
			case err == nil && n >= 0 && n < numbers && strconv.Itoa(n) == e.Node:
				if !numbered[n] && !e.departs() {
					p.down[n] = true
				}
				p.initial[i][e.Node], numbered[n] = n, true
			case e.departs():
				named[i], p.named = append(named[i], e.Node), p.named+1
			}
		}
	}
	next, absent := s.Nodes-1, s.absent()
	if p.numbered = len(numbered); s.defaultNodes == 1 && s.Nodes == 1 && p.named == 0 {
		p.nameFounder()
	}
	for i, names := range named {
		for _, name := range names {
			for numbered[next] || next >= 0 && absent(next) {
				next--
			}
			p.initial[i][name] = next
			next--
		}
		if len(names) > 0 && next < -1 {
			v.bad(fmt.Sprintf("churn[%d].file", i), `the trace has more servers that are up at the start than the scenario; set the field "nodes" to at least %d`, s.Nodes-next-1)
		}
	}
	for _, initial := range p.initial {
		for _, name := range slices.Sorted(maps.Keys(initial)) {
			p.names[strconv.Itoa(initial[name])] = name
		}
	}
	p.keepFounder(s.Nodes, absent)
	return p, v.problems
}

// nameFounder makes the only initial server the first one that joins, so that the ring has no server besides the traces'.
func (p *tracePlan) nameFounder() {
	for i, t := range p.traces {
		if t == nil {
			continue
		}
		if j := slices.IndexFunc(t.Events, func(e TraceEvent) bool { return e.Kind == TraceJoin }); j >= 0 {
			p.initial[i][t.Events[j].Node] = 0
			return
		}
	}
}

// followsTraces reports whether the initial servers are those of traces: the scenario has a trace, and neither classes
// nor sessions, which describe the initial servers themselves.
func (s *Scenario) followsTraces() bool {
	has := func(kind string) bool {
		return slices.ContainsFunc(s.Churn, func(c Churn) bool { return c.Kind == kind })
	}
	return has(ChurnTrace) && !has(ChurnSessions) && len(s.Classes) == 0
}

// deriveNodes sets Nodes for a file that omits it and follows traces. If it names a server by number, the default stays.
func (s *Scenario) deriveNodes() {
	if !slices.ContainsFunc(s.Faults, func(f Fault) bool { return len(f.Nodes) > 0 }) {
		if p, _ := s.planTraces(); p.numbered == 0 { // the validation reports the problems
			s.Nodes = max(1, p.named)
		}
	}
	s.defaultNodes = s.Nodes
}

// keepFounder lets the first server that joins start the ring at time 0, if all present servers would start down.
func (p *tracePlan) keepFounder(nodes int, absent func(int) bool) {
	for n := range nodes {
		if !p.down[n] && !absent(n) {
			return
		}
	}
	for i, t := range p.traces {
		if t == nil {
			continue
		}
		for _, e := range t.Events {
			if n, ok := p.initial[i][e.Node]; ok && !absent(n) && e.Kind == TraceJoin {
				delete(p.down, n)
				return
			}
		}
	}
	delete(p.down, 0)
}

func (e TraceEvent) departs() bool { return e.Kind == TraceLeave || e.Kind == TraceCrash }

// firstEvents returns the first event of each server.
func (t *Trace) firstEvents() (first []TraceEvent) {
	seen := map[string]bool{}
	for _, e := range t.Events {
		if !seen[e.Node] {
			seen[e.Node], first = true, append(first, e)
		}
	}
	return first
}

// redundant marks the events that do not change the state of their server. Overlapping outages end with the last of
// their joins. If too few joins follow, the departures were duplicates, and the next join ends the outage.
func (t *Trace) redundant() []bool {
	spare, after := make([]int, len(t.Events)), map[string]int{} // later joins that no later departure accounts for
	for i, e := range slices.Backward(t.Events) {
		spare[i] = after[e.Node]
		if e.Kind == TraceJoin {
			after[e.Node]++
		} else {
			after[e.Node] = max(0, after[e.Node]-1)
		}
	}
	marks, outages := make([]bool, len(t.Events)), map[string]int{}
	for i, e := range t.Events {
		open, seen := outages[e.Node]
		if e.Kind == TraceJoin {
			outages[e.Node] = max(0, min(open-1, spare[i]))
			marks[i] = seen && open == 0 || outages[e.Node] > 0
		} else {
			outages[e.Node], marks[i] = open+1, open > 0
		}
	}
	return marks
}

// tracedServer is a server that a trace names.
type tracedServer struct {
	host     *Host // nil until a new server joins
	lastJoin int   // index of the event
	absent   bool  // its first event says so
	down     bool  // the trace has taken the server down
	epoch    int32 // account.epoch before that
}

// startTrace replays a file.
func (d *driver) startTrace() {
	r, t := d.r, d.r.plan.traces[d.number]
	effect := d.newEffect("events", "outages of one server overlap, the server was already up, or a leave did not finish")
	servers := map[string]*tracedServer{}
	for _, e := range t.firstEvents() {
		servers[e.Node] = &tracedServer{absent: e.Kind == traceAbsent}
		if n, ok := r.plan.initial[d.number][e.Node]; ok {
			servers[e.Node].host = r.w.Host(n)
		}
	}
	for i, redundant := range t.redundant() {
		e := t.Events[i]
		s, at := servers[e.Node], d.c.From+e.At
		switch e.Kind {
		case traceAbsent:
			if s.host != nil && r.plan.down[s.host.Number()] {
				effect.happen()
			}
		case TraceJoin:
			s.lastJoin = i
			if s.absent && s.host != nil && r.plan.down[s.host.Number()] {
				r.hosts[s.host.Number()].returns = true // as with Churn.Absent, so that the recovery period starts it
			}
			d.returnAt(at, func() {
				if at >= d.until && !s.down {
					return
				}
				effect.due(1)
				switch {
				case redundant:
				case s.host == nil:
					s.host = d.addServer(e, servers[e.Replaces])
					effect.realize()
				default:
					s.join(r, effect)
				}
			})
		case TraceLeave, TraceCrash:
			d.at(at, func() {
				effect.due(1)
				// A crash can interrupt a leave that the trace has begun.
				if !redundant || s.down && r.hosts[s.host.Number()].epoch == s.epoch {
					s.down, s.epoch = true, r.hosts[s.host.Number()].epoch
					r.stop(s.host, e.Kind == TraceLeave, i < s.lastJoin, effect.realize)
				}
			})
		}
	}
}

// addServer starts a new server of a trace. old is the server that it replaces, or nil.
func (d *driver) addServer(e TraceEvent, old *tracedServer) (h *Host) {
	if old != nil && old.host != nil {
		h = d.r.replacement(old.host)
	} else {
		h = d.r.newcomer(d.c.Class)
	}
	d.r.plan.names[h.serverName()] = e.Node
	d.r.join(h, "join")
	return h
}

func (s *tracedServer) join(r *runner, effect *Effect) {
	s.down = false
	switch st := &r.hosts[s.host.Number()]; {
	case st.phase == phaseAway && st.epoch == 0 && r.plan.down[s.host.Number()]:
		r.join(s.host, "join")
		effect.realize()
	case r.w.Now() == 0 && st.phase == phaseMember: // it has started the ring
		effect.realize()
	case st.phase == phaseAway && st.returns || st.phase == phaseLeaving:
		r.comeBack(s.host, ReturnSame)
		effect.realize()
	}
}

// traceMember reports a change of the membership to Observer.Member. It omits changes after Scenario.Duration, which a
// replay of the trace would not reach. traceReturns has already reported the restarts among them.
func (r *runner) traceMember(h *Host, kind string) {
	if r.observer.Member != nil && r.w.Now() <= r.s.Duration {
		server := h.serverName()
		r.observer.Member(TraceEvent{
			At: r.w.Now(), Node: server, Kind: kind, Name: r.plan.names[server],
			Replaces: r.replaced[server], Class: r.class(h).Name, Group: int(h.seat.group),
		})
	}
}

// traceReturns reports a join for each server whose downtime outlasts Scenario.Duration. Without that row, a replay would
// treat the server as gone for good, and count its data as lost.
func (r *runner) traceReturns() {
	for i := range r.hosts {
		if st := &r.hosts[i]; st.phase == phaseAway && st.returns || st.phase == phaseLeaving && st.resumes {
			r.traceMember(r.w.Host(i), TraceJoin)
		}
	}
}

// serverName distinguishes the servers that use a host one after another.
func (h *Host) serverName() string {
	if h.generation == 0 {
		return strconv.Itoa(h.Number())
	}
	return fmt.Sprintf("%d_%d", h.number, h.generation)
}
