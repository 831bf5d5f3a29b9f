package owner

import (
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// neighborhood holds the neighbors that a server knew when it was last on the majority side of its ring.
type neighborhood struct {
	config    *kv.Config
	nextCheck env.Alarm

	mu    sync.Mutex
	known []neighbor
	exits []notice // the oldest first
	// arrived holds the peers that have entered the successor lists since the last poll, with Config.WorkOffline. They count
	// if they are silent in the next one, because each may complete the other side of a partition (mutant ArrivalUncounted).
	arrived []string
	// established is false for a new server until its neighbors have vouched for their side. It may have joined an
	// isolated server, and would then reach everything that it has ever known (mutant NewcomerUnvouched).
	established bool
	// awaited is half the number of servers that a restarted replica remembers. It is established once it reaches that
	// many. Until then, it may be among the first of a stopped ring, whose other machines all refuse connections. The
	// value is zero for a new server, and for one that had handed off its data.
	awaited int
	polled  time.Time // when the last poll began
	judged  time.Time // when the poll behind the verdict began
	cutOff  time.Time // since when the server has been in the minority; zero if it is not
	woke    time.Time // when the last long pause ended
	last    verdict
	// present is true if the server has been part of a working ring since it was last cut off, stopped or paused.
	present bool
}

type neighbor struct {
	addr     string
	silent   bool
	unlisted time.Time // since when it has been silent, or missing from the successor lists
}

type verdict struct {
	side     kv.Side
	holds    bool      // the server is in the majority, and its neighbors do not contradict that
	regained time.Time // when holds last became true after a poll had failed
	rejoined time.Time // when a neighbor last returned after a long time in the minority, or a long pause ended
	awaited  []string  // the peers for whose data the neighbors wait
	stayed   bool      // the server or a neighbor has stayed on the larger side, so the silent servers are the ones that left

	reachesMost    bool     // see kv.Granted.ReachesMost
	othersWithMost []string // the neighbors that have reported the same
}

// poll is one round of calls to the neighbors.
type poll struct {
	began     time.Time
	current   []string // the neighbors according to the ring
	repairing bool     // this server has a key range that is unowned or not in sync
	responses []response

	reachesMost bool // see Roster
}

type response struct {
	addr    string
	id      ring.ID // zero unless the server is in a ring
	pending bool    // the server has not been asked yet, or the call has timed out
	reached bool
	refused bool // the machine is reachable, and no server runs there
	inSync  bool // the server owns all its key ranges, and their replicas are in sync
	side    kv.Side
	awaited []string

	reachesMost bool
}

// establish records that the server has founded its ring. The receiver may be nil.
func (h *neighborhood) establish() {
	if h == nil {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.established = true
}

func (h *neighborhood) begin(addrs []string, returning bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if returning {
		h.awaited = max((len(addrs)+1)/2, 1)
	}
	for _, addr := range addrs {
		h.known = append(h.known, neighbor{addr: addr})
	}
}

// verdict returns the result of the last poll. The receiver may be nil.
func (h *neighborhood) verdict() verdict {
	if h == nil {
		return verdict{}
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last
}

// find returns a known neighbor, or nil. The caller must hold mu.
func (h *neighborhood) find(addr string) *neighbor {
	if i := slices.IndexFunc(h.known, func(n neighbor) bool { return n.addr == addr }); i >= 0 {
		return &h.known[i]
	}
	return nil
}

// heard records that a server responds. It reports whether the server was silent while this one was in the minority,
// for long enough that the majority may have given up on it.
func (h *neighborhood) heard(addr string, now time.Time) (endsPartition bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := h.find(addr)
	if n == nil || !n.silent {
		return false
	}
	n.silent = false
	unnoticed := h.config.HealInterval // the partition may have begun this long before the poll that found it
	if h.cutOff.IsZero() || now.Sub(h.cutOff)+unnoticed < h.config.ForgetDead {
		return false
	}
	h.last.rejoined = now
	return true
}

// resumed records the end of a long pause.
func (h *neighborhood) resumed(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last.rejoined, h.woke = now, now
	h.present, h.last.stayed, h.last.reachesMost = false, false, false
	if h.config.WorkOffline && h.last.side == kv.SideMajority {
		h.last.side = kv.SideReturned
	}
}

// nextPoll returns the time until the next poll. Ordinary churn needs one only when a tenth of the neighbors has
// changed, so the cost of a change does not grow with their number.
func (h *neighborhood) nextPoll(current []string, outage bool, now time.Time) (wait time.Duration, needed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	missing := 0
	for _, n := range h.known {
		if _, found := slices.BinarySearch(current, n.addr); !found {
			missing++
		}
	}
	added := len(current) - (len(h.known) - missing)
	changed := max(missing, added)
	if h.config.WorkOffline && h.last.holds && added > 0 && !mutant.ArrivalUncounted.On() {
		h.arrived = slices.DeleteFunc(distinct(append(h.arrived, current...)), func(addr string) bool { return h.find(addr) != nil })
	}
	interval := h.config.HealInterval
	switch {
	case h.polled.IsZero(), h.last.rejoined.After(h.polled):
		return 0, true
	case !h.established, h.last.holds && 3*changed > len(h.known):
		interval = h.config.HealInterval / 10
	case outage:
		interval = max(h.config.RingTimeout, h.config.ForgetDead/10)
	case h.config.WorkOffline && (!h.present || changed > 0 || len(h.arrived) > 0): // One uncounted peer would decide an even partition.
	case h.last.holds && 10*changed <= len(h.known):
		return 0, false
	}
	return interval - now.Sub(h.polled), true
}

// beginPoll returns the addresses of the known neighbors, and of those that have arrived since.
func (h *neighborhood) beginPoll(now time.Time) (addrs []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.polled = now
	for _, n := range h.known {
		addrs = append(addrs, n.addr)
	}
	return append(addrs, h.arrived...)
}

// countedArrivals returns the arrivals that are silent in a poll, and at most as many that respond. More of those could
// give both sides a majority, because the successor lists of a side fill up with its own peers. The caller must hold mu.
func (h *neighborhood) countedArrivals(p *poll) []neighbor {
	var silent, reached []neighbor
	for _, r := range p.responses {
		switch {
		case !slices.Contains(h.arrived, r.addr), h.find(r.addr) != nil, h.hasExited(r.addr):
		case r.reached:
			reached = append(reached, neighbor{addr: r.addr})
		default:
			silent = append(silent, neighbor{addr: r.addr})
		}
	}
	return append(silent, reached[:min(len(reached), len(silent))]...)
}

// inconclusive reports whether the server would lose its majority only because some neighbors are late. A neighbor that
// the successor lists have dropped is not just late: the other side of a partition may already be giving up.
func (h *neighborhood) inconclusive(p *poll) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	var reached, late, silent int
	arrivals := h.countedArrivals(p)
	for _, r := range p.responses {
		switch {
		case h.find(r.addr) == nil && !slices.Contains(arrivals, neighbor{addr: r.addr}), r.refused:
		case r.reached:
			reached++
		case r.pending && slices.Contains(p.current, r.addr):
			late++
		default:
			silent++
		}
	}
	return h.cutOff.IsZero() && !h.outnumbers(reached, late+silent) && h.outnumbers(reached+late, silent)
}

// outnumbers reports whether a server that reaches some of its known neighbors is on the larger side. A peer counts
// itself, or else two of three peers would be a minority (mutant SelfUncounted). Its side must still be strictly larger,
// so that two sides that know each other never both pass, and neither does a lone peer (mutant TieWins).
func (h *neighborhood) outnumbers(reached, silent int) bool {
	if h.config.PeerToPeer && !mutant.SelfUncounted.On() {
		reached++
	}
	return reached > silent || reached == silent && mutant.TieWins.On()
}

// judge derives the verdict from a poll. The known neighbors change only while the server is in the majority. Otherwise
// the servers on the smaller side would soon know only each other (mutant NeighborsForgotten).
func (h *neighborhood) judge(p *poll) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if p.began.Before(h.judged) {
		return
	}
	h.known = append(h.known, h.countedArrivals(p)...)
	h.arrived = slices.DeleteFunc(h.arrived, func(addr string) bool {
		return slices.ContainsFunc(p.responses, func(r response) bool { return r.addr == addr })
	})
	var running, reached, silent, vouching, denying int
	neighborStayed := false
	intact := !p.repairing // no key near this server lacks a quorum, so it is not in a fragment of the ring
	// If a peer reaches nobody, the refusals may come from its own firewall (mutant AloneInMajority).
	reachesAny := slices.ContainsFunc(p.responses, func(r response) bool { return r.reached })
	trustsRefusals := reachesAny || !h.config.PeerToPeer || mutant.AloneInMajority.On()
	h.last.awaited, h.last.othersWithMost = nil, nil
	for _, r := range p.responses {
		if r.reachesMost {
			h.last.othersWithMost = append(h.last.othersWithMost, r.addr)
		}
		h.last.awaited = distinct(append(h.last.awaited, r.awaited...))
		switch n := h.find(r.addr); {
		case n == nil, r.refused && trustsRefusals:
		case r.reached:
			reached++
			n.silent = false
		default:
			silent++
			n.silent = true
		}
		if r.reached {
			running++
		}
		switch r.side {
		case kv.SideMajority:
			vouching, neighborStayed = vouching+1, true
		case kv.SideReturned:
			vouching++
		case kv.SideMinority:
			denying++
		}
		intact = intact && (r.inSync || !slices.Contains(p.current, r.addr))
	}
	majority := h.outnumbers(reached, silent) || silent == 0
	// Most of the known neighbors may really be gone, for example if this server was away for a week. It starts afresh
	// if the ring is intact, or if its new neighbors vouch for their side long after they would have noticed a partition.
	readmitted := !h.cutOff.IsZero() && p.began.Sub(h.cutOff) > 3*h.config.HealInterval && 2*vouching > len(p.current)
	if !majority && (intact || readmitted || mutant.NeighborsForgotten.On()) {
		majority, h.known = true, nil
	}
	if mutant.NewcomerUnvouched.On() {
		vouching = denying + 1
	}
	h.established = h.established || intact || vouching > denying || (h.awaited > 0 && running >= h.awaited)
	holds := majority && h.established && vouching >= denying
	if holds && !h.last.holds && !h.judged.IsZero() {
		h.last.regained = p.began
	}
	h.last.holds, h.judged = holds, p.began
	side := kv.SideMinority
	if majority {
		side, h.cutOff = kv.SideMajority, time.Time{}
		h.adopt(p)
	} else if h.cutOff.IsZero() {
		h.cutOff = p.began
	}
	// A neighbor's word alone counts only for this poll, because the neighbor may not have noticed its own pause yet.
	current := !p.began.Before(h.woke)
	h.present = majority && current && (h.present || intact || neighborStayed && !p.repairing)
	h.last.stayed = h.present || current && neighborStayed
	h.last.reachesMost = current && p.reachesMost
	if side == kv.SideMajority && h.config.WorkOffline && !h.present {
		side = kv.SideReturned
	}
	if h.established {
		h.last.side = side
	}
}

// adopt makes the current neighbors the known ones. A former neighbor stays for a while, so that a network that fails
// link by link counts as one loss, and so that the successor lists can recover from a partition. The caller must hold mu.
func (h *neighborhood) adopt(p *poll) {
	var known []neighbor
	for _, r := range p.responses {
		switch n := h.find(r.addr); {
		case h.hasExited(r.addr): // It has stopped since it responded.
		case r.reached && slices.Contains(p.current, r.addr):
			known = append(known, neighbor{addr: r.addr})
		case n == nil, r.refused:
		case n.unlisted.IsZero():
			known = append(known, neighbor{addr: r.addr, silent: n.silent, unlisted: p.began})
		case p.began.Sub(n.unlisted) < 2*h.config.HealInterval:
			known = append(known, *n)
		}
	}
	h.known = known
}
