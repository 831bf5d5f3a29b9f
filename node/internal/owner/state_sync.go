package owner

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/overlay"
	"github.com/chordkv/chord/node/kv"
)

// syncStatus is what a node knows of the copies of its arc: whether all members have the records, and which members are
// absent.
type syncStatus struct {
	elections atomic.Uint64 // how many gave a part of the arc another owner, or a newer ballot
	doubts    atomic.Uint32 // writes so far that have ended without most members: see Doubt
	settled   atomic.Uint32 // of these, those that had ended when a repair began that has found all copies equal
	mu        sync.Mutex
	equal     state    // of the last comparison that found all copies equal
	held      bool     // but for those of absent members, which may come back
	away      []absent // members of the group
}

// state identifies what copies were compared for: the result counts until the arc, the group or the owner changes.
type state struct{ epoch, elections uint64 }

// absent is a member that does not answer.
type absent struct {
	kv.Member
	since time.Time
}

// state returns the present state, given the node's snapshot.
func (n *Node) state(s *overlay.Snapshot) state { return state{s.Epoch, n.syncStatus.elections.Load()} }

// lockSyncStatus locks copies.mu, as overlay.Node.lock does with its own: a simulator may run another task first.
func (n *Node) lockSyncStatus() {
	if n.owner.Yield != nil {
		n.owner.Yield()
	}
	n.syncStatus.mu.Lock()
}

// Settled reports whether the node owns its arc, and all members have its records; held, whether that is so but for
// absent members, which may come back.
func (n *Node) Settled() (settled, held bool) {
	n.syncStatus.mu.Lock()
	defer n.syncStatus.mu.Unlock()
	settled = n.syncStatus.equal == n.state(n.Snap.Load())
	return settled, settled && n.syncStatus.held
}

// setSettled notes that all members of the group that the ring wants had the records in a state, or, if held, all but
// absent ones. It reports false if the state has changed since.
func (n *Node) setSettled(then state, held bool) bool {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	if n.state(n.Snap.Load()) != then {
		return false
	}
	n.syncStatus.equal, n.syncStatus.held = then, held
	n.losses.Store(0)
	return true
}

// unsettle notes that the arc, or a part of it, has another owner, or a newer ballot of the same one: what its
// members have is not known yet.
func (n *Node) unsettle() {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	n.syncStatus.elections.Add(1)
}

// noteAbsent notes that a member answers, or, if gone, since when it does not; the zero time says that it never comes
// back.
func (n *Node) noteAbsent(m kv.Member, gone bool, since time.Time) {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	c := &n.syncStatus
	i := slices.IndexFunc(c.away, func(a absent) bool { return a.Is(m) })
	switch {
	case gone && i < 0:
		c.away = append(c.away, absent{m, since})
	case gone && since.IsZero():
		c.away[i].since = since
	case !gone && i >= 0:
		c.away = slices.Delete(c.away, i, i+1)
	}
}

// absent returns for how long a member has not answered; 0 if it answers.
func (n *Node) absent(m kv.Member, now time.Time) time.Duration {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	for _, a := range n.syncStatus.away {
		if a.Is(m) {
			return max(now.Sub(a.since), 1)
		}
	}
	return 0
}

// heldFor returns for how long absent members still keep their places, at most.
func (n *Node) heldFor(now time.Time, grace time.Duration) (left time.Duration) {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	for _, a := range n.syncStatus.away {
		left = max(left, grace-now.Sub(a.since))
	}
	return left
}
