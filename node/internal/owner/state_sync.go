package owner

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node/internal/overlay"
	"github.com/chordkv/chord/node/kv"
)

// syncStatus is what a virtual node knows about its replicas: whether they are in sync, and which ones are down.
type syncStatus struct {
	elections atomic.Uint64 // counts the elections that have given the node a new ballot
	doubts    atomic.Uint32 // counts the calls of Doubt
	settled   atomic.Uint32 // the value of doubts at the start of the last repair that completed
	mu        sync.Mutex
	equal     state       // the state in which a repair last found the replicas in sync
	held      bool        // that repair skipped replicas that were down and may return
	away      []absent    // the replicas that are down
	responded []kv.Member // the addresses at which the replicas have last responded
}

// state identifies the conditions under which a repair ran. The repair's result is valid until the node's key range,
// its desired replica set or its ballot changes.
type state struct{ epoch, elections uint64 }

// absent is a replica that has not responded since a given time.
type absent struct {
	kv.Member
	since time.Time
}

// state returns the current state, given the node's current snapshot.
func (n *Node) state(snap *overlay.Snapshot) state {
	return state{snap.Epoch, n.syncStatus.elections.Load()}
}

// lockSyncStatus locks syncStatus.mu. It first gives the simulator a chance to run another task.
func (n *Node) lockSyncStatus() {
	if n.owner.Yield != nil {
		n.owner.Yield()
	}
	n.syncStatus.mu.Lock()
}

// Settled reports whether a repair has found the replicas in sync since the ring or the node's ballot last changed. If
// so, held reports whether that repair skipped replicas that are down but still within their grace period.
func (n *Node) Settled() (settled, held bool) {
	n.syncStatus.mu.Lock()
	defer n.syncStatus.mu.Unlock()
	settled = n.syncStatus.equal == n.state(n.Snap.Load())
	return settled, settled && n.syncStatus.held
}

// setSettled records that a repair has found the replicas in sync; see Settled. It does nothing and returns false if
// the state has changed since the repair began.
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

// unsettle invalidates the result of the last repair, because the node has run an election.
func (n *Node) unsettle() {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	n.syncStatus.elections.Add(1)
}

// noteAbsent records whether a replica is down (gone), and since when. If the replica is already known to be down, the
// earlier time stays. The zero time means that the replica will never return, so its grace period is over.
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
	c.responded = slices.DeleteFunc(c.responded, func(was kv.Member) bool { return was == m || !gone && was.Is(m) })
	if !gone {
		c.responded = append(c.responded, m)
	}
}

// located returns a replica set with the addresses at which its members have last responded. After a server has moved,
// some of the node's ranges still name its old address. If repair used only that address, the server would count as down in
// all ranges, which can prevent the very election that would update the address.
func (n *Node) located(group []kv.Member) []kv.Member {
	n.syncStatus.mu.Lock()
	defer n.syncStatus.mu.Unlock()
	group = slices.Clone(group)
	for _, m := range n.syncStatus.responded {
		if i := slices.IndexFunc(group, m.Is); i >= 0 {
			group[i] = m
		}
	}
	return group
}

// forgetAbsent forgets the servers that went down before the given time, except for the given ones.
func (n *Node) forgetAbsent(except []kv.Member, before time.Time) {
	n.syncStatus.mu.Lock()
	defer n.syncStatus.mu.Unlock()
	n.syncStatus.away = slices.DeleteFunc(n.syncStatus.away, func(a absent) bool {
		return a.since.Before(before) && !kv.Has(except, a.Member)
	})
	n.syncStatus.responded = slices.DeleteFunc(n.syncStatus.responded, func(m kv.Member) bool { return !kv.Has(except, m) })
}

// absent returns how long a replica has been down, or 0 if it is not known to be down.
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

// heldFor returns the time until the grace periods of all replicas that are down have ended.
func (n *Node) heldFor(now time.Time, grace time.Duration) (left time.Duration) {
	n.lockSyncStatus()
	defer n.syncStatus.mu.Unlock()
	for _, a := range n.syncStatus.away {
		left = max(left, grace-now.Sub(a.since))
	}
	return left
}
