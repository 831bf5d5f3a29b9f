package node

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/ring"
)

// Assembly is the state of a bootstrap. It tracks the servers that are waiting to create a new ring or to re-create an
// old ring. An Assembly is safe for concurrent use.
type Assembly struct {
	Placement ring.Placement // the new ring's key placement; set it before any peer contacts this server

	expect int       // number of founders; for a re-created ring, 0 unless the operator has set it
	old    ClusterID // the ring that is being re-created; zero for a new ring
	self   Candidate

	provisional bool // self is about to replace its ID, and therefore never agrees to a list

	lateness lateness.Signal // of this server

	followed  []OwnedRange // see Legacy.Followed
	confirmed bool         // see Legacy.Confirmed

	mu     sync.Mutex
	base   []Candidate            // the founders; nil until the bootstrap is complete
	known  []Candidate            // the waiting servers, including this one, sorted by ID
	gone   map[[16]byte]uint64    // the last incarnation of each server that was replaced or dropped
	heard  map[[16]byte]time.Time // when each known server last responded, or was discovered
	wanted []string               // addresses of the old ring's servers, as any server recalls them; sorted
	yields bool                   // a peer has data of an old ring, so no new ring may start
	ready  uint64                 // hash of the list for which this server has fetched its records
}

// NewAssembly returns the initial state of a bootstrap, in which only the local server is known. The first argument
// describes the local server. The second argument is the number of servers to wait for, including the local server.
func NewAssembly(self Candidate, expect int) *Assembly {
	return &Assembly{expect: expect, self: self, lateness: lateness.Unmeasured{}, known: []Candidate{self}, gone: map[[16]byte]uint64{}, heard: map[[16]byte]time.Time{}}
}

// FoundedWith returns the Assembly of a completed bootstrap. Use it when restarting a server that took part in
// bootstrapping its ring.
//
// The first argument lists all the servers that took part. Some of them may still be waiting for the bootstrap to
// complete. The restarted server includes the list in its handshakes, to tell them that the bootstrap is complete. If
// the bootstrap re-created an earlier ring, pass that ring's cluster ID as the second argument. Otherwise pass zero.
func FoundedWith(founders []Candidate, old ClusterID) *Assembly {
	return &Assembly{base: founders, old: old}
}

// Tell adds the state of the bootstrap to an outgoing handshake message. It does nothing if the Assembly is nil.
func (a *Assembly) Tell(h *Hello) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	h.Expect, h.Was = a.expect, a.old
	h.Gathered = a.base
	if a.base == nil {
		h.Gathered, h.Wanted = slices.Clone(a.known), slices.Clone(a.wanted)
		h.Followed, h.Confirmed = a.followed, a.confirmed
	}
}

// started records the given servers as the founders, unless founders are already recorded. It returns the recorded
// founders, which are nil while the bootstrap is incomplete. A server that arrives later does not change the list.
func (a *Assembly) started(with []Candidate) (base []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.base == nil {
		a.base = with
	}
	return a.base
}

// Hear updates the state of the bootstrap from a peer's handshake message. If the peer and this server are waiting to
// bootstrap the same ring, Hear records all the servers that the peer has discovered. If they are waiting for different
// rings, Hear ignores the message, and the peer learns of the mismatch from this server's response. Hear does nothing
// if the Assembly is nil or the bootstrap is already complete.
func (a *Assembly) Hear(h *Hello) {
	if a != nil && a.started(nil) == nil && h.Was == a.old && (h.Expect == a.expect || !a.old.IsZero()) {
		a.want(h.Wanted)
		a.merge(h.Gathered)
	}
}

// want adds addresses to the set of the old ring's servers that the re-creation waits for.
func (a *Assembly) want(addrs []string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, addr := range addrs {
		if i, found := slices.BinarySearch(a.wanted, addr); !found && addr != a.self.Addr && len(a.wanted) < maxCandidates {
			a.wanted = slices.Insert(a.wanted, i, addr)
		}
	}
}

func (a *Assembly) list() []Candidate {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.known)
}

// complete reports whether enough servers are known to start a new ring.
func (a *Assembly) complete() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.yields && len(a.known) >= a.expect
}

// missing returns the addresses of the old ring's servers that are not accounted for. A known server accounts for the
// address that it had in the old ring.
func (a *Assembly) missing() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.wanted), func(addr string) bool {
		return slices.ContainsFunc(a.known, func(c Candidate) bool { return cmp.Or(c.WasAt, c.Addr) == addr })
	})
}

// prepared records that this server is ready to re-create the old ring with the servers in list.
func (a *Assembly) prepared(list []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ready = a.hash(list)
}

// others returns the addresses of the other servers in list that are not known to agree to the list. The result ready
// reports whether this server agrees.
func (a *Assembly) others(list []Candidate) (addrs []string, ready bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	hash := a.hash(list)
	for _, c := range list {
		if c.Agrees != hash && c.Process.Process != a.self.Process.Process {
			addrs = append(addrs, c.Addr)
		}
	}
	return addrs, a.ready == hash
}

// hash returns a hash of list, with which two servers check that they have the same list.
func (a *Assembly) hash(list []Candidate) uint64 {
	h := fnv.New64a()
	if a.Placement != ring.BySHA256 { // for compatibility, the hash omits the default placement
		_, _ = fmt.Fprintln(h, a.Placement)
	}
	for _, c := range list {
		_, _ = fmt.Fprintln(h, c.Process, c.Addr)
	}
	return h.Sum64()
}

// agree decides whether this server agrees to start the ring with the known servers, and records the decision in its
// own entry. It returns the hash of the list if the server agrees, and otherwise 0. The caller holds mu.
func (a *Assembly) agree() (list uint64) {
	list = a.hash(a.known)
	var agrees bool
	if a.old.IsZero() {
		agrees = !a.provisional && !a.yields && len(a.known) >= a.expect
	} else {
		agrees = list == a.ready
	}
	if !agrees {
		list = 0
	}
	if at, found := slices.BinarySearchFunc(a.known, a.self, compareCandidates); found {
		a.known[at].Agrees = list
	}
	return list
}

// agreed returns the known servers if all of them agree to that list, and otherwise nil.
func (a *Assembly) agreed() []Candidate {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := a.agree()
	if list == 0 || slices.ContainsFunc(a.known, func(c Candidate) bool { return c.Agrees != list }) {
		return nil
	}
	return slices.Clone(a.known)
}

// merge adds the servers that a peer knows, and records which of them agree to this server's list.
func (a *Assembly) merge(list []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	own := a.agree()
	for _, c := range list {
		at, found := slices.BinarySearchFunc(a.known, c, compareCandidates)
		last, gone := a.gone[c.Process.Process]
		switch {
		case gone && c.Process.Incarnation <= last: // the sender does not know yet that c was removed
		case found && a.known[at].Process.Incarnation < c.Process.Incarnation:
			a.known[at] = c // c has restarted, perhaps at another address
		case found && c.Agrees != 0 && c.Agrees == own:
			a.known[at].Agrees = own
		case !found && at < len(a.known) && replaces(a.known[at], c): // the sender has not heard of the final ID yet
		case !found && at > 0 && replaces(c, a.known[at-1]):
			a.known[at-1] = c
		case !found && len(a.known) < maxCandidates:
			a.known = slices.Insert(a.known, at, c)
		}
	}
}

// revive clears the removed status of servers that have just responded. A new server can be removed by mistake: if a
// peer reports it in a round in which the previous server at its address still responds, the new server appears to be
// the one that was replaced.
func (a *Assembly) revive(alive []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range alive {
		delete(a.gone, c.Process.Process)
	}
}

// replace removes each known server at whose address a different server has just responded. This happens because a
// server without a data directory gets a new identity at every start.
func (a *Assembly) replace(alive []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.known = slices.DeleteFunc(a.known, func(c Candidate) bool {
		gone := slices.ContainsFunc(alive, func(now Candidate) bool { return now.Addr == c.Addr && compareCandidates(now, c) != 0 })
		if gone {
			a.gone[c.Process.Process] = c.Process.Incarnation
		}
		return gone
	})
}

// yieldTo records whether any responding peer has data of an old ring that is not running yet. No new ring may start in
// that case, because it would prevent the old ring from coming back.
func (a *Assembly) yieldTo(answers []Greeting) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.yields = slices.ContainsFunc(answers, func(g Greeting) bool { return g.Err == nil && g.OfOldRing() })
}

// dropSilent removes the servers that have not responded for longer than patience. It does so only for a new ring, and
// only if enough servers remain.
func (a *Assembly) dropSilent(answers []Greeting, now time.Time, patience time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range answers {
		if g.Err == nil {
			a.heard[g.Process.Process] = now
		}
	}
	var silent []Candidate
	for _, c := range a.known {
		last, ok := a.heard[c.Process.Process]
		if !ok {
			a.heard[c.Process.Process] = now
		} else if now.Sub(last) > patience && c.Process.Process != a.self.Process.Process {
			silent = append(silent, c)
		}
	}
	if !a.old.IsZero() || len(a.known)-len(silent) < a.expect {
		return
	}
	for _, c := range silent {
		a.gone[c.Process.Process] = c.Process.Incarnation
		a.known = slices.DeleteFunc(a.known, func(k Candidate) bool { return compareCandidates(k, c) == 0 })
	}
}

// replaces reports whether two candidates are the same server: the first with its final ID, and the second with its
// provisional ID. The two IDs are adjacent in a sorted list.
func replaces(chosen, provisional Candidate) bool {
	return chosen.Addr == provisional.Addr && ring.ServerID(chosen.Process.Process).Seed() == provisional.Process.Process
}

func compareCandidates(a, b Candidate) int {
	return bytes.Compare(a.Process.Process[:], b.Process.Process[:])
}
