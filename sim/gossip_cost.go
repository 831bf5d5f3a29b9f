package sim

import (
	"math"
)

// GossipCost is the gossip traffic that one server sends, in bytes per second. Sizes are estimated as in the p2psim
// simulator: 20 bytes per message, plus 4 bytes for each server that the message names.
type GossipCost struct {
	Probes    float64 // probes and their responses
	News      float64 // membership updates
	Exchanges float64 // full state syncs
	Sightings float64 // network coordinates sent with the state syncs
}

// Total returns the sum of all fields.
func (c GossipCost) Total() float64 { return c.Probes + c.News + c.Exchanges + c.Sightings }

const (
	coordinateBytes = 5   // with the answer to a probe
	sightingBytes   = 8   // in an exchange
	maxSightings    = 512 // in an exchange with somebody who is no newcomer
	lingers         = 30  // times Probe: how long memberlist remembers the dead, and then until it has probed everybody once more
)

// Cost estimates the gossip traffic per server in a cluster of n servers. The other two arguments are the numbers of
// servers that join and that fail per second.
//
// A join causes one update, which names the new server. A failure causes two updates: one reports that the server is
// suspected, and the other declares it dead. Both of these updates name the failed server and the reporting server.
//
// Every server resends each update g.Retransmit × log10(m) times, where m is the number of live and recently dead
// members. If the messages cannot carry that many updates, each update is retransmitted fewer times. Updates are
// piggybacked on probes and probe responses. As long as a server has updates queued, it also sends them in separate
// gossip messages.
//
// A full state sync lists the live and the recently dead members. A new server syncs with one member. The estimate
// ignores indirect probes, which are rare.
func (g Gossip) Cost(n int, joins, deaths float64) GossipCost {
	size := float64(n)
	dead := deaths * (lingers + size/2) * g.Probe.Seconds()
	known := int(math.Round(size + dead))
	probes := 2 / g.Probe.Seconds() // and answers
	spreads := float64(g.Fanout) / g.Spread.Seconds()
	news := joins + 2*deaths
	times := float64(g.passes(known))
	if news > 0 {
		times = min(times, float64(g.News)*(probes+spreads)/news)
	}
	pending := news * times / (probes + spreads) // in the mean
	everything := headerBytes + nodeBytes*(size+dead)
	exchanges := g.exchanges(known, deaths/size)
	return GossipCost{
		Probes:    probes * (headerBytes + coordinateBytes/2.),
		News:      spreads*(1-math.Exp(-pending))*headerBytes + (joins+4*deaths)*times*nodeBytes,
		Exchanges: 2*everything*exchanges + joins/size*(headerBytes+nodeBytes+everything),
		Sightings: sightingBytes * (2*min(size, maxSightings)*exchanges + joins),
	}
}

// exchanges returns how often a second a member exchanges everything that knows so many and dies with a probability a
// second: memberlist's first time is after Sync at random and one interval, which many do not live to see.
func (g Gossip) exchanges(known int, mortality float64) float64 {
	interval, stagger := g.syncInterval(known).Seconds(), g.Sync.Seconds()
	if mortality*interval < 1e-6 {
		return 1 / interval
	}
	return -math.Expm1(-mortality*stagger) / stagger / math.Expm1(mortality*interval)
}
