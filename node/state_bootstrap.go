package node

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/ring"
)

// Assembly is the state of a bootstrap. It tracks the servers that are waiting to create a new ring or to re-create an
// old ring. An Assembly is safe for concurrent use.
type Assembly struct {
	Placement ring.Placement // the new ring's key placement; set it before any peer contacts this server

	expect int       // how many start the ring; of an old ring 0, unless an operator has said how many are left
	old    ClusterID // the ring that they found anew; zero: they start a new one
	self   Candidate

	provisional bool // self is about to replace its ID, and therefore never agrees to a list

	followed  []OwnedRange // see Legacy.Followed
	confirmed bool         // see Legacy.Confirmed

	mu     sync.Mutex
	base   []Candidate            // the processes that have started the ring; nil until then
	known  []Candidate            // the waiting processes, this one included, sorted by id
	gone   map[[16]byte]uint64    // last incarnations of processes that were replaced or dropped
	heard  map[[16]byte]time.Time // when the known processes last answered, or were first heard of
	wanted []string               // addresses of members of the old ring that any process remembers; sorted
	yields bool                   // a process has an old ring that may come back: no new one begins until then
	ready  uint64                 // hash of the list with which this process can found the old ring anew
}

// NewAssembly returns the initial state of a bootstrap, in which only the local server is known. The first argument
// describes the local server. The second argument is the number of servers to wait for, including the local server.
func NewAssembly(self Candidate, expect int) *Assembly {
	return &Assembly{expect: expect, self: self, known: []Candidate{self}, gone: map[[16]byte]uint64{}, heard: map[[16]byte]time.Time{}}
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
	if h.Gathered = a.base; a.base == nil {
		h.Gathered, h.Wanted = slices.Clone(a.known), slices.Clone(a.wanted)
		h.Followed, h.Confirmed = a.followed, a.confirmed
	}
}

// started notes the processes that have started the ring, if with names them and none are noted yet, and returns
// those noted. A process that comes later, or in place of one of them, does not change the list.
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

// want adds addresses of members of the old ring to those that are wanted.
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

// missing returns the addresses of members of the old ring for which no known process stands: none is there, or was
// there when it was a member.
func (a *Assembly) missing() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.wanted), func(addr string) bool {
		return slices.ContainsFunc(a.known, func(c Candidate) bool { return cmp.Or(c.WasAt, c.Addr) == addr })
	})
}

// prepared notes that this process can found the old ring anew with the processes in list.
func (a *Assembly) prepared(list []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ready = a.hash(list)
}

// others returns the addresses of the other processes in list that do not agree to it, as far as this one knows.
// ready is false if this process does not agree itself.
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

// hash returns a hash of list, by which two processes see that they know the same.
func (a *Assembly) hash(list []Candidate) uint64 {
	h := fnv.New64a()
	if a.Placement != ring.BySHA256 { // earlier versions, which have no choice, hash the list alone
		_, _ = fmt.Fprintln(h, a.Placement)
	}
	for _, c := range list {
		_, _ = fmt.Fprintln(h, c.Process, c.Addr)
	}
	return h.Sum64()
}

// agree notes in this process's own entry whether it would start the ring with the known processes; the caller holds
// mu. It returns the hash of their list, 0 if it would not.
func (a *Assembly) agree() (list uint64) {
	if list = a.hash(a.known); a.old.IsZero() && (a.provisional || a.yields || len(a.known) < a.expect) || !a.old.IsZero() && list != a.ready {
		list = 0
	}
	if at, found := slices.BinarySearchFunc(a.known, a.self, compareCandidates); found {
		a.known[at].Agrees = list
	}
	return list
}

// agreed returns the known processes if all of them agree to that list, else nil.
func (a *Assembly) agreed() []Candidate {
	a.mu.Lock()
	defer a.mu.Unlock()
	list := a.agree()
	if list == 0 || slices.ContainsFunc(a.known, func(c Candidate) bool { return c.Agrees != list }) {
		return nil
	}
	return slices.Clone(a.known)
}

// merge adds the processes that another one knows, and notes which of them agree to the list of this one.
func (a *Assembly) merge(list []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	own := a.agree()
	for _, c := range list {
		at, found := slices.BinarySearchFunc(a.known, c, compareCandidates)
		last, gone := a.gone[c.Process.Process]
		switch {
		case gone && c.Process.Incarnation <= last: // the sender has not noticed yet that c has gone
		case found && a.known[at].Process.Incarnation < c.Process.Incarnation:
			a.known[at] = c // c has started again, perhaps elsewhere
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

// revive takes processes that have just answered out of those that have gone. Such a process may have been told of
// as a newcomer in a round in which its predecessor at the same address had still answered: then it seemed to be the
// one that was replaced.
func (a *Assembly) revive(alive []Candidate) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, c := range alive {
		delete(a.gone, c.Process.Process)
	}
}

// replace removes the known processes at whose addresses others have just answered: a process without a data
// directory has a new identity after each start.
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

// yieldTo notes whether a process that has answered has an old ring that is not back yet: a new ring beside it would
// keep it from coming back.
func (a *Assembly) yieldTo(answers []Greeting) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.yields = slices.ContainsFunc(answers, func(g Greeting) bool { return g.Err == nil && g.OfOldRing() })
}

// dropSilent removes processes that have not answered for longer than patience from the list for a new ring, if
// there are enough others.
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

// replaces reports whether chosen is the server that was known as provisional, with its final ID. The two IDs are
// adjacent in a sorted list.
func replaces(chosen, provisional Candidate) bool {
	return chosen.Addr == provisional.Addr && ring.ServerID(chosen.Process.Process).Seed() == provisional.Process.Process
}

func compareCandidates(a, b Candidate) int {
	return bytes.Compare(a.Process.Process[:], b.Process.Process[:])
}
