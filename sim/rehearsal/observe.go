package rehearsal

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// Observation is what the servers of a running ring have reported.
type Observation struct {
	// Earlier and Later hold two responses of each server, in the same order. The load is the difference between them.
	// Later must include details, samples and segments.
	Earlier, Later []*chordv1.ObserveResponse
	Silent         []string                // addresses of servers that did not respond
	Known          []*chordv1.Acquaintance // what gossip says about the servers
}

// Ring converts the observation. Whatever old servers do not report is assumed, and named in Ring.Assumed.
func (o *Observation) Ring() (*Ring, error) {
	r := defaultRing()
	o.readSettings(r)
	programs := map[uint64]int{} // number of servers in each operating system process
	for _, s := range o.Later {
		programs[s.GetInventory().GetUsage().GetProgram()]++
	}
	for i, s := range o.Later {
		r.Servers = append(r.Servers, observedServer(o.Earlier[i], s, programs[s.GetInventory().GetUsage().GetProgram()]))
		r.CopyRate = max(r.CopyRate, sustainedCopyRate(s.GetSamples()))
	}
	o.nameZones(r)
	if err := o.addSilent(r); err != nil {
		return nil, err
	}
	if err := r.Validate(); err != nil {
		return nil, fmt.Errorf("the servers describe an invalid ring: %w", err)
	}
	o.readData(r)
	return r, nil
}

func (r *Ring) assume(format string, args ...any) {
	r.Assumed = append(r.Assumed, fmt.Sprintf(format, args...))
}

func (o *Observation) readSettings(r *Ring) {
	first := o.Later[0].GetStatus()
	r.Replicas = int(first.GetReplicas())
	// A majority is stored as 0, so that it follows an edited number of replicas.
	if quorum := int(first.GetWriteQuorum()); quorum != majority(r.Replicas) {
		r.WriteQuorum = quorum
	}
	if quorum := int(first.GetReadQuorum()); quorum != majority(r.Replicas) {
		r.ReadQuorum = quorum
	}
	var old []string
	var current []*chordv1.Inventory
	longestList, nodes := 0, 0
	for _, s := range o.Later {
		if s.GetInventory() == nil {
			old = append(old, s.GetStatus().GetAddr())
		} else {
			current = append(current, s.GetInventory())
		}
		for _, n := range s.GetStatus().GetNodes() {
			longestList, nodes = max(longestList, len(n.GetSuccessors())), nodes+1
		}
	}
	if len(current) == 0 {
		if longestList < nodes-1 || longestList > r.Successors {
			r.Successors = max(longestList, r.Replicas-1, 1)
		}
		if first.GetGossip() == nil {
			r.GossipPace = 0
		}
		r.assume("All servers are too old to report their settings, round-trip times and CPU use. They use the default --grace, "+
			"--forget-dead, --repair-rate and --gossip-pace, and a round trip takes %s.", duration(r.RoundTrip.Seconds()))
		return
	}
	c := current[0]
	r.Successors, r.RepairRate = int(c.GetSuccessors()), c.GetRepairRate()
	r.ForgetDead, r.GossipPace = time.Duration(c.GetForgetDeadMs())*time.Millisecond, time.Duration(c.GetGossipPaceMs())*time.Millisecond
	var roundTrip time.Duration
	differ := false
	for _, other := range current {
		roundTrip = max(roundTrip, time.Duration(other.GetRoundTripUs())*time.Microsecond)
		r.SyncLatency = max(r.SyncLatency, time.Duration(other.GetSyncUs())*time.Microsecond)
		differ = differ || other.GetSuccessors() != c.GetSuccessors() || other.GetRepairRate() != c.GetRepairRate() ||
			other.GetForgetDeadMs() != c.GetForgetDeadMs() || other.GetGossipPaceMs() != c.GetGossipPaceMs()
	}
	r.RoundTrip = cmp.Or(roundTrip, r.RoundTrip)
	if differ {
		r.assume("All servers use the same --successors, --forget-dead, --repair-rate and --gossip-pace as the first one, although they report different values.")
	}
	if len(old) > 0 {
		r.assume("Some servers are too old to report their settings and CPU use: %s. They use the default --grace, and otherwise the settings of the newer servers.", list(old))
	}
}

// observedServer describes a server that shares its operating system process with so many servers, including itself.
func observedServer(earlier, later *chordv1.ObserveResponse, sharing int) Server {
	status, inventory := later.GetStatus(), later.GetInventory()
	s := Server{
		Addr: status.GetAddr(), ID: hex.EncodeToString(status.GetProcess()), VNodes: len(status.GetNodes()),
		Zone: cmp.Or(inventory.GetZone(), status.GetGossip().GetZone()), Version: status.GetVersion(), Store: status.GetStore(),
		UsedBytes: status.GetDiskBytes(), FreeBytes: max(0, status.GetFreeBytes()),
	}
	if inventory == nil {
		sharing = 1
	}
	if s.Store == storeMemory {
		s.UsedBytes, s.FreeBytes = status.GetMemoryBytes()/int64(sharing), max(0, status.GetMemoryLimit()-status.GetMemoryBytes())/int64(sharing)
	}
	if samples := later.GetSamples(); len(samples) > 0 {
		s.Reads, s.Writes = round3(samples[len(samples)-1].GetReads()), round3(samples[len(samples)-1].GetWrites())
	}
	if inventory == nil {
		return s
	}
	s.Grace = new(time.Duration(inventory.GetGraceMs()) * time.Millisecond)
	a, b := earlier.GetInventory().GetUsage(), inventory.GetUsage()
	if seconds := time.Duration(b.GetUptimeNs() - a.GetUptimeNs()).Seconds(); seconds > 0 && a.GetProgram() == b.GetProgram() {
		rate := func(from, to int64) float64 { return float64(max(0, to-from)) / seconds }
		s.Cores, s.CPU = round3(float64(b.GetCores())/float64(sharing)), round3(rate(a.GetCpuNs(), b.GetCpuNs())/1e9/float64(sharing))
		s.Reads, s.Writes = round3(rate(a.GetReads(), b.GetReads())), round3(rate(a.GetWrites(), b.GetWrites()))
		s.SentBytes = math.Round(rate(a.GetSentBytes(), b.GetSentBytes()))
	}
	return s
}

// nameZones completes the zones of old servers without gossip, which report only the hash of their zone's name.
func (o *Observation) nameZones(r *Ring) {
	names := map[ring.Zone]string{0: ""}
	for _, s := range r.Servers {
		names[ring.ZoneOf(s.Zone)] = s.Zone
	}
	for i, s := range o.Later {
		for _, n := range s.GetStatus().GetNodes() {
			zone := ring.Zone(n.GetSelf().GetZone())
			if _, named := names[zone]; !named {
				names[zone] = fmt.Sprintf("%08x", uint32(zone))
			}
			r.Servers[i].Zone = names[zone]
		}
	}
}

// sustainedCopyRate returns the highest rate at which a server has copied for a whole sample, or 0. A sample counts
// only if its neighbors have at least half its rate, because a short repair says nothing about the possible rate.
// Rates below leastCopyRate come from routine repairs.
func sustainedCopyRate(samples []*chordv1.Sample) (best int64) {
	const leastCopyRate = 100_000
	for i := 1; i+1 < len(samples); i++ {
		rate := samples[i].GetRepairedBytes()
		if rate >= leastCopyRate && min(samples[i-1].GetRepairedBytes(), samples[i+1].GetRepairedBytes()) >= rate/2 {
			best = max(best, int64(rate))
		}
	}
	return best
}

// addSilent adds the servers that did not respond as down, unless the ring has already replaced them.
func (o *Observation) addSilent(r *Ring) error {
	linked := map[string]bool{} // servers that are still some node's neighbor, or are missed for a quorum
	repairing := false
	for _, s := range o.Later {
		status := s.GetStatus()
		repairing = repairing || status.GetRepair().GetHeld() > 0 || len(status.GetClosed()) > 0
		for _, n := range status.GetNodes() {
			repairing, linked[n.GetPredecessor().GetAddr()] = repairing || !n.GetSettled(), true
		}
	}
	var replaced []string
	// With fewer live servers than replicas, nothing can have taken a failed server's place.
	irreplaceable := len(o.Later) < r.Replicas
	for _, addr := range o.Silent {
		i := slices.IndexFunc(o.Known, func(a *chordv1.Acquaintance) bool { return a.GetAddr() == addr && a.GetState() != "left" })
		switch {
		case !linked[addr] && !repairing && !irreplaceable:
			replaced = append(replaced, addr)
		case i < 0:
			return fmt.Errorf("%s does not respond, and without gossip its positions are unknown; try again when the ring has settled", addr)
		default:
			a := o.Known[i]
			r.Servers = append(r.Servers, Server{
				Addr: addr, ID: hex.EncodeToString(a.GetProcess()), VNodes: int(a.GetVnodes()), Zone: a.GetZone(), Version: a.GetVersion(), Down: true,
			})
		}
	}
	if len(replaced) > 0 {
		r.assume("Servers that are down and have already been replaced do not return: %s.", list(replaced))
	}
	switch down := len(r.Servers) > len(o.Later); {
	case down && repairing:
		r.assume("None of the replicas on the servers that are down has been replaced yet.")
	case repairing:
		r.assume("The ring is repairing replicas or lacks a quorum somewhere. It has recovered before the event.")
	}
	return nil
}
