package sim

import (
	"errors"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
)

// This file measures what the users of a peer-to-peer ring notice. They accept that a key fails while all its copies are
// away, but not that it fails although a running peer has it. They also expect no work after all peers have returned.

// PeerTotals is what the users of a peer-to-peer ring notice. It is zero for any other ring.
type PeerTotals struct {
	// Reachable counts the operations that began on a running peer that had a copy of their key, or was connected to a
	// running peer with one. The copy may be stale. Only operations in Result.Totals count, except aborted ones.
	Reachable int `json:"ops_reachable,omitempty"`
	// Failed is the subset of Reachable that failed, or whose outcome is unknown.
	Failed int `json:"ops_failed_reachable,omitempty"`

	// The remaining fields are what chord doctor would still report after Scenario.Heal.

	Conflicts   int `json:"conflicts,omitempty"`             // values that are set aside, each counted once
	Overwritten int `json:"conflicts_overwritten,omitempty"` // subset of Conflicts: a client had overwritten the value
	Forced      int `json:"forced_elections,omitempty"`      // forced elections in the whole run
	Losses      int `json:"possible_losses,omitempty"`       // subset of Forced: an operator must acknowledge the election
}

// Add adds the counts of another run.
func (t *PeerTotals) Add(other PeerTotals) {
	t.Reachable, t.Failed = t.Reachable+other.Reachable, t.Failed+other.Failed
	t.Conflicts, t.Overwritten = t.Conflicts+other.Conflicts, t.Overwritten+other.Overwritten
	t.Forced, t.Losses = t.Forced+other.Forced, t.Losses+other.Losses
}

// reachesCopy reports whether the peer of an operation that begins now reaches a copy of its key.
func (r *runner) reachesCopy(op *Operation) bool {
	from := r.w.Host(op.From)
	if !r.s.Node.PeerToPeer || op.Kind == OpLookup || from.paused {
		return false
	}
	offers := func(h *Host) bool {
		if !h.Running() || h.paused {
			return false
		}
		version, _ := h.Store().VersionAt(op.ID, op.Key) // a store in memory never fails
		return !version.IsZero() && r.connected(from, h)
	}
	// The owner nearly always has the key, which saves searching a large ring.
	if owner, ok := r.oracle.Owner(op.ID); ok {
		if n, _ := numberOf(owner.Addr); offers(r.w.hosts[n]) {
			return true
		}
	}
	return slices.ContainsFunc(r.w.hosts, offers)
}

func (t *PeerTotals) count(op *Operation) {
	if !op.reachesCopy || op.Outcome == Aborted {
		return
	}
	t.Reachable++
	answered := errors.Is(op.Err, node.ErrCondition) || errors.Is(op.Err, program.ErrChanged)
	if op.Outcome == Unknown || op.Outcome == Failed && !answered {
		t.Failed++
	}
}

// peerTotals completes the counts at the end of a run.
func (r *runner) peerTotals() PeerTotals {
	t := r.peers
	if r.returned == nil {
		return t
	}
	type value struct {
		key  string
		time uint64 // the same in all copies of a collection; see forced.Rewritten
	}
	seen := make(map[value]bool)
	for _, h := range r.w.hosts {
		for _, record := range h.setAside() {
			v := value{string(record.Key), record.Version.Time}
			if seen[v] || keyspace.KindOf(record.Key) != keyspace.User {
				continue
			}
			seen[v] = true
			t.Conflicts++
			same := func(v node.Version) bool { return forced.SameWrite(v, record.Version) }
			if slices.ContainsFunc(r.returned.key(record.Key).overwritten, same) {
				t.Overwritten++
			}
		}
	}
	t.Forced = len(r.w.losses)
	for _, l := range r.w.losses {
		if l.open() {
			t.Losses++
		}
	}
	return t
}
