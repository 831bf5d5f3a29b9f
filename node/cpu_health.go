package node

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/kv"
)

// A server that gets far less CPU time than it needs still answers pings, but delays every operation on its keys. It
// therefore steps aside, as it does for a slow store (see store_health.go), if other servers would do better.

const (
	// A server steps aside from starvedShare of kv.CPU.Starved. Up to punctualShare, it may take over or return. The
	// gap keeps servers with similar loads from passing their keys around.
	starvedShare, punctualShare = 2. / 3, 1. / 4

	// A server that uses clearly more CPU time than a peer is slow because of its own keys or clients. If it gave its keys
	// away, they would exhaust the next server's quota. The margin covers servers that use almost nothing.
	busierFactor, busierMargin = 1.25, 0.05

	// A server may be punctual only because it owns nothing, and can find that out only by returning. The delay before
	// its return therefore grows fast while the shortage recurs.
	punctualFor, maxPunctualFor = 30 * time.Second, 8 * time.Minute
	punctualBackoff             = 4
)

// wouldServeBetter reports whether a peer should take over from a starved server.
func wouldServeBetter(peer, own kv.CPU) bool {
	busier := own.Used > busierFactor*peer.Used+busierMargin
	return peer.Measured && peer.Starved <= punctualShare && !busier
}

// checkCPU steps aside if the server is starved, and each of its key ranges has a majority of replicas that would serve
// it better. Only checkStore calls it.
func (p *Process) checkCPU(ctx context.Context, now time.Time) {
	health, own := &p.health, p.env.Lateness.CPU()
	if own.Starved < starvedShare || now.Sub(health.compared) < p.env.Config.RingTimeout {
		return
	}
	health.compared = now.Add(p.env.Lateness.Grace("")) // a comparison calls all replicas, so it backs off
	replaceable := p.othersAre(ctx, func(g *kv.Granted) bool { return hasHealthyStore(g) && wouldServeBetter(g.CPU, own) })
	// A shortage that has affected all servers may have ended before the peers responded. The operator may also have
	// begun to stop this server, which must then not return by itself.
	if !replaceable || p.env.Lateness.CPU().Starved < starvedShare || !p.holdsPositions() {
		return
	}
	if health.starved.Load() && now.Sub(health.returned) < backoffWindow {
		health.wait = min(punctualBackoff*health.wait, maxPunctualFor)
	} else {
		health.wait = punctualFor
	}
	health.full = false
	health.starved.Store(true)
	p.stepAsideFor(ctx, fmt.Errorf("short of CPU: the process was kept from running for %.0f%% of the time", 100*own.Starved))
}

// postponeReturn keeps a server aside while it is clearly more starved than most of its peers. If all are starved, it
// returns like a punctual one. Among equally busy servers, each is sometimes the slowest, so one such comparison only
// sets the wait back instead of restarting it. Only checkStore calls it.
func (p *Process) postponeReturn(ctx context.Context, now time.Time) {
	health, own := &p.health, p.env.Lateness.CPU()
	elapsed := now.Sub(health.compared)
	if elapsed < p.env.Config.RingTimeout {
		return
	}
	health.compared = now
	if own.Starved <= punctualShare {
		return
	}
	peers, alike := p.askReplicas(ctx, slices.Concat(p.storedGroups()...), func(g *kv.Granted) bool {
		return g.CPU.Starved >= own.Starved-punctualShare
	})
	if len(alike) == 0 || 2*len(alike) < len(peers) {
		health.well = health.well.Add(min(2*elapsed, now.Sub(health.well)))
	}
}
