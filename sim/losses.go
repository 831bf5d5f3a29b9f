package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Real peers spread their record of possible losses by RPCs. Simulated ones share a single record, and run the same
// code to decide what to confirm.

// confirmEvery is how often a peer looks for a replay to confirm.
const confirmEvery = 2 * time.Second

// possibleLoss is a forced election that a peer has recorded.
type possibleLoss struct {
	*forced.Loss // nil if only an operator can clear it
	confirmed    []forced.Confirmation
}

func (l *possibleLoss) open() bool { return l.Loss == nil || len(l.Awaited(l.confirmed)) > 0 }

// confirmReplays runs on a peer until it stops, in the scenarios whose disks all return.
func (h *Host) confirmReplays(replayer *setaside.Replayer, server forced.Ring) {
	for ctx := context.Background(); (hostRuntime{h}).Sleep(ctx, confirmEvery) == nil; {
		for _, l := range h.w.losses {
			if l.Loss == nil || !slices.Contains(l.Awaited(l.confirmed), server.Disk()) || !replayer.Confirms(ctx, l.Loss) {
				continue
			}
			partners := h.traits.partners.Since(l.Ballot.Epoch)
			if len(partners) == 0 {
				continue
			}
			l.confirmed = append(l.confirmed, forced.Confirmation{Disk: server.Disk(), Partners: partners})
			if !slices.ContainsFunc(h.w.losses, (*possibleLoss).open) {
				h.w.options.lossesCleared()
			}
		}
	}
}

// lossesCleared checks the ring at the moment at which it stops reporting a possible loss.
func (c *returnedCheck) lossesCleared() {
	c.r.inspectKeys(func(key string) {
		c.r.checker.report(checkReturned, fmt.Sprintf("%q: the ring lacks the last acknowledged value, but no longer reports a possible loss", key))
	})
}

// forcing is Options.forcing. A key range may start empty while its records are away, but never because the peers have
// set all of them aside.
func (c *returnedCheck) forcing(candidate *Host, e forced.Election) {
	for _, arc := range e.Reopened {
		var promises []node.Promise
		for _, h := range c.r.w.hosts {
			if h.generation > 0 { // A disk has not come back.
				return
			}
			promises = append(promises, storedPromise(h, arc.Through))
		}
		current := func(d node.Promise) bool {
			abandons := func(other node.Promise) bool { return other.Lineage.Abandons(d.Lineage.OrSince(d.Settled.Epoch)) }
			return !d.Filled.IsZero() && !slices.ContainsFunc(promises, abandons)
		}
		if !slices.ContainsFunc(promises, current) {
			c.r.checker.report(checkReturned, fmt.Sprintf("%s starts key range %v empty, because all its records are abandoned", candidate.addr, arc))
		}
	}
}

// outdated is node.Events.Outdated.
func (c *returnedCheck) outdated(replica ring.Ref, arc ring.Arc) {
	c.r.checker.report(checkReturned, fmt.Sprintf("%s is reported as an outdated disk for key range %v, although none was rolled back", replica.Addr, arc))
}
