package replay

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/google/btree"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// These limits bound the recorder's memory and the size of the page.
const (
	maxNodes    = 5000      // a ring that starts with more nodes is sampled
	sampleNodes = 2000      // approximate size of that sample
	maxChanges  = 1_000_000 // the recording ends after this many changes to tracked nodes
)

// field is the part of a node's state that a change replaces. web/model.js uses the same numbers.
type field uint8

const (
	fieldStatus field = iota
	fieldPredecessor
	fieldSuccessors
	fieldFingers
)

// status is the value of fieldStatus. web/model.js uses the same numbers.
type status uint8

const (
	absent  status = iota
	joining        // the server runs, but the node has not found its place yet
	serving        // the node has a predecessor and a successor, although they may not know it yet
	paused         // the node is in the ring, but its server is suspended
	crashed
	left
)

func (s status) inRing() bool { return s == serving || s == paused }

// member is a virtual node that has appeared in the run.
type member struct {
	ref      ring.Ref
	status   status
	tracked  bool // its pointers are recorded
	needed   bool // the page includes it, because it is tracked or something on the page refers to it
	index    int  // position among the needed members in ring order; set by encode
	pointers [fieldFingers + 1][]*member
}

type change struct {
	at     time.Duration
	node   *member
	field  field
	status status    // the value of fieldStatus
	nodes  []*member // the value of any other field
}

// Recorder records one run. It is not safe for concurrent use.
type Recorder struct {
	world   *sim.World
	stride  int // one node in stride is tracked
	members map[ring.Ref]*member
	all     []*member              // the values of members
	hosts   [][]*member            // by host number: the nodes of the running server
	inRing  *btree.BTreeG[*member] // nil unless the ring is sampled
	changes []change
	room    int           // how many more changes to tracked nodes may be recorded
	full    time.Duration // when room ran out
	faults  []sim.Event
	rescan  bool // a fault in this step may have affected any host
	lookups lookups
}

// NewRecorder returns a recorder for one run of the scenario.
func NewRecorder(s sim.Scenario) *Recorder {
	r := &Recorder{stride: 1, members: map[ring.Ref]*member{}, room: maxChanges}
	r.lookups = lookups{stride: 1, open: map[int]*lookup{}}
	if nodes := s.Nodes * s.VNodes; nodes > maxNodes {
		r.stride = (nodes + sampleNodes - 1) / sampleNodes
		r.inRing = btree.NewG(32, func(a, b *member) bool { return a.ref.ID.Less(b.ref.ID) })
	}
	return r
}

// Observe returns an observer for sim.Run that records the run, and also calls the callbacks of next.
func (r *Recorder) Observe(next sim.Observer) sim.Observer {
	o := next
	o.Prepare = both(next.Prepare, func(o *sim.Options) { o.AfterStep = both(o.AfterStep, r.afterStep) })
	o.Start = both(next.Start, func(w *sim.World) {
		r.world = w
		r.scanAll()
	})
	o.Event = both(next.Event, r.event)
	o.Lookup = both(next.Lookup, r.attempted)
	o.End = both(next.End, r.ended)
	return o
}

// both returns a function that calls first, which may be nil, and then second.
func both[T any](first, second func(T)) func(T) {
	if first == nil {
		return second
	}
	return func(v T) {
		first(v)
		second(v)
	}
}

// afterStep looks for changes. A step runs on one host, so only that host's pointers can have changed.
func (r *Recorder) afterStep(s sim.Step) {
	switch {
	case r.world == nil || r.room <= 0:
		return
	case r.rescan:
		r.rescan = false
		r.scanAll()
	case s.To != sim.Harness:
		r.scan(r.world.Host(s.To))
	}
	r.full = s.At
}

func (r *Recorder) event(e sim.Event) {
	if r.room <= 0 || e.Kind == "leaving" { // the page shows a leave when it has finished
		return
	}
	switch {
	case e.Node >= 0 && e.Kind == "crash":
		r.stopped(e.Node, crashed)
	case e.Node >= 0 && e.Kind == "leave":
		r.stopped(e.Node, left)
	case e.Kind != "join" && e.Kind != "restart": // scan sees each node join
		if e.Node >= 0 && e.Note == "" {
			e.Note = r.world.Host(e.Node).Addr()
		}
		r.faults, r.rescan = append(r.faults, e), true
	}
}

func (r *Recorder) stopped(host int, s status) {
	if host < len(r.hosts) {
		for _, m := range r.hosts[host] {
			r.setStatus(m, s)
		}
		r.hosts[host] = nil
	}
}

func (r *Recorder) scanAll() {
	for _, h := range r.world.Hosts() {
		r.scan(h)
	}
}

// scan records how the nodes of a host differ from their recorded state.
func (r *Recorder) scan(h *sim.Host) {
	p := h.Process()
	if p == nil {
		return
	}
	for len(r.hosts) <= h.Number() {
		r.hosts = append(r.hosts, nil)
	}
	nodes := &r.hosts[h.Number()]
	if *nodes == nil {
		for _, ref := range p.Nodes() {
			*nodes = append(*nodes, r.member(ref))
		}
	}
	for _, m := range *nodes {
		view, err := p.Neighbors(m.ref.ID)
		switch {
		case err != nil:
			if !m.status.inRing() { // a node that is leaving stays in the ring until its server stops
				r.setStatus(m, joining)
			}
			continue
		case h.Paused():
			r.setStatus(m, paused)
		default:
			r.setStatus(m, serving)
		}
		if m.tracked {
			r.setPointers(m, fieldPredecessor, []ring.Ref{view.Pred})
			r.setPointers(m, fieldSuccessors, view.Succs)
			r.setPointers(m, fieldFingers, p.Fingers(m.ref.ID))
		}
	}
}

func (r *Recorder) member(ref ring.Ref) *member {
	m := r.members[ref]
	if m == nil {
		// The low bits of an ID are independent of its position, so the sample covers the whole ring.
		tracked := binary.BigEndian.Uint32(ref.ID[len(ref.ID)-4:])%uint32(r.stride) == 0
		m = &member{ref: ref, tracked: tracked, needed: tracked}
		r.members[ref], r.all = m, append(r.all, m)
	}
	return m
}

func (r *Recorder) setPointers(m *member, f field, refs []ring.Ref) {
	if len(refs) == 1 && refs[0].IsZero() {
		refs = nil
	}
	if slices.EqualFunc(m.pointers[f], refs, func(m *member, ref ring.Ref) bool { return m.ref == ref }) {
		return
	}
	nodes := make([]*member, len(refs))
	for i, ref := range refs {
		nodes[i] = r.member(ref)
		nodes[i].needed = true
	}
	m.pointers[f] = nodes
	r.add(change{node: m, field: f, nodes: nodes})
}

func (r *Recorder) setStatus(m *member, s status) {
	if m.status == s {
		return
	}
	moved := m.status.inRing() != s.inRing()
	m.status = s
	r.add(change{node: m, field: fieldStatus, status: s})
	if moved && r.inRing != nil {
		r.keepSuccessors(m)
	}
}

func (r *Recorder) add(c change) {
	c.at = r.world.Now()
	r.changes = append(r.changes, c)
	if c.node.tracked {
		r.room--
	}
}

// keepSuccessors is called when m has entered or left a sampled ring. It makes the page include the true successor of
// each tracked node, which the page needs in order to recognize a wrong pointer.
func (r *Recorder) keepSuccessors(m *member) {
	r.inRing.Delete(m)
	before, _ := r.inRing.Max()
	after, _ := r.inRing.Min()
	r.inRing.DescendLessOrEqual(m, func(n *member) bool { before = n; return false })
	r.inRing.AscendGreaterOrEqual(m, func(n *member) bool { after = n; return false })
	link := func(from, to *member) {
		if from != nil && to != nil && from.tracked {
			to.needed = true
		}
	}
	if !m.status.inRing() {
		link(before, after)
		return
	}
	r.inRing.ReplaceOrInsert(m)
	if r.world.Now() > 0 { // the initial nodes point to their true successors
		link(before, m)
		link(m, after)
	}
}
