package rehearsal

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/sim"
)

const (
	// simulatedChanges is how many restarts or joins one simulation contains at most.
	simulatedChanges = 5
	// A simulated server hands over its key ranges for as long as chordd does, and is then down for downtime.
	handOverTime, downtime = 3 * time.Second, 2 * time.Second
)

// restartEach rehearses a rolling restart, in which each server is stopped gracefully when the ring has settled.
func (m *model) restartEach(ctx context.Context, a *Answer) error {
	down := m.down()
	blocked := make([]float64, len(m.Servers)) // the share of the keys that is unavailable while a server is down
	for i, set := range m.now.sets {
		if alive := survivors(set, down); len(alive) == m.needed(len(set)) {
			for _, s := range alive {
				blocked[s] += m.data.between(m.now.bounds(i)).share
			}
		}
	}
	worst := slices.Max(blocked)
	a.figure("unavailable_share", Calculated, exactly(worst))
	if worst == 0 {
		a.say("No key loses its quorum, if each server restarts only after the ring has settled.")
	} else {
		a.say("Up to %s of the keys are unavailable for as long as a server is down; the worst server is %s.",
			percent(worst), m.Servers[slices.Index(blocked, worst)].Addr)
	}
	var up []int
	for i := range m.Servers {
		if !down[i] {
			up = append(up, i)
		}
	}
	if worst == 0 && len(up) > 1 {
		some := up[:min(len(up), simulatedChanges)]
		wait, err := m.simulate(ctx, trial{affected: some, act: func(w *sim.World, hosts []*sim.Host) error {
			for i, h := range hosts {
				if err := restart(w, h, m.Servers[some[i]].Store == storeMemory); err != nil {
					return err
				}
			}
			return nil
		}})
		if err != nil {
			return err
		}
		a.figure("wait_seconds", Simulated, wait)
		a.also("In simulation, clients wait %s while a server hands over its keys and takes them back.", waitText(wait))
	}
	m.tellRestartCopying(up, a)
	if pair, share := m.worstPair(down); share > 0 {
		a.figure("next_failure_share", Calculated, exactly(share))
		a.say("The worst further failure is %s while %s is down, or the reverse: %s of the keys would lose their quorum.",
			m.Servers[pair[0]].Addr, m.Servers[pair[1]].Addr, percent(share))
	}
	a.cannotKnow("how long a server takes to start", "whether a new version works with the old one")
	return nil
}

// restart stops a simulated server gracefully and starts it again. A server without a disk returns as a new server.
func restart(w *sim.World, h *sim.Host, diskless bool) error {
	err := h.Call(func() {
		ctx, cancel := w.WithTimeout(context.Background(), handOverTime)
		defer cancel()
		_ = h.Process().StepAside(ctx) // like chordd, the server stops even if ranges remain
		h.Process().StopSoon()
	})
	if err != nil {
		return err
	}
	if h.Kill(); diskless {
		h.Replace()
	}
	w.Sleep(downtime)
	return enter(w, h)
}

func (m *model) tellRestartCopying(up []int, a *Answer) {
	var emptied, largest amount
	var inMemory []string
	grace, reported := time.Duration(0), false
	for _, i := range up {
		s := m.Servers[i]
		if s.Store == storeMemory {
			emptied.add(m.held[i])
			inMemory = append(inMemory, s.Addr)
		} else if m.held[i].records > largest.records {
			largest = m.held[i]
		}
		if s.Grace != nil && (!reported || *s.Grace < grace) {
			grace, reported = *s.Grace, true
		}
	}
	a.figure("copied_records", Calculated, Span{emptied.records * (1 - recordTolerance), unknown, unknown})
	switch {
	case len(inMemory) > 0 && min(m.Replicas, len(up)) < 3:
		a.say("Warning: a server with --store memory returns empty, and too few replicas remain to refill it without \"chord recover\". "+
			"That applies to %s.", list(inMemory))
	case len(inMemory) > 0 && emptied.records > 0:
		a.say("A server with --store memory returns empty and at new positions, so the servers copy at least %s (about %s) in total. "+
			"That applies to %s.", counted(emptied.records, "record"), size(emptied.bytes), list(inMemory))
	}
	if len(inMemory) == len(up) {
		return
	}
	period := "its grace period"
	if reported {
		period = duration(grace.Seconds())
	}
	a.say("A server that returns with its disk within %s receives only the writes that it has missed, and then stores the same records as before.", period)
	if len(up) > m.Replicas && largest.records > 0 {
		a.also("If it takes longer, other servers receive up to %s (about %s).", counted(largest.records, "record"), size(largest.bytes))
	}
}

// worstPair returns the two servers whose simultaneous failure takes the quorum from the most keys that would survive
// either failure alone.
func (m *model) worstPair(down []bool) (worst [2]int, share float64) {
	shares := map[[2]int]float64{}
	for i, set := range m.now.sets {
		alive := survivors(set, down)
		if len(alive) != majority(len(set))+1 {
			continue
		}
		slices.Sort(alive)
		for k, first := range alive {
			for _, second := range alive[k+1:] {
				pair := [2]int{first, second}
				if shares[pair] += m.data.between(m.now.bounds(i)).share; shares[pair] > share {
					worst, share = pair, shares[pair]
				}
			}
		}
	}
	return worst, share
}
