package realrun

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// maxServers limits the servers that run at once, so that a scenario for the simulator cannot exhaust the machine.
const maxServers = 100

// flagged lists the protocol parameters for which chordd has a flag of the same name.
var flagged = strings.Fields(`peer-to-peer successors replicas write-quorum read-quorum finger-candidates finger-base routing-peers
	forget-dead grace tombstone-grace max-key-bytes max-value-bytes stabilize-interval fix-fingers-interval repair-interval repair-rate`)

// flags returns the flags that give chordd the scenario's settings.
func flags(s sim.Scenario) []string {
	list := []string{
		fmt.Sprint("--vnodes=", s.VNodes), "--placement=" + cmp.Or(s.Placement, ring.BySHA256.String()),
		"--leave-on-stop", // only a leave sends SIGTERM
	}
	for _, p := range sim.Parameters(s.Node) {
		if slices.Contains(flagged, p.Name) {
			list = append(list, "--"+p.Name+"="+p.Value)
		}
	}
	if !s.Gossip.On {
		return append(list, "--gossip=off")
	}
	return append(list, "--gossip-pace="+s.Gossip.Probe.String())
}

// Unplayable returns a line for each part of the scenario that real servers on one machine cannot reproduce.
func Unplayable(s sim.Scenario) (reasons []string) {
	refuse := func(applies bool, format string, args ...any) {
		if applies {
			reasons = append(reasons, fmt.Sprintf(format, args...))
		}
	}
	refuse(s.Nodes > maxServers, "nodes: at most %d servers can run at once", maxServers)
	refuse(s.Zones, "zones: the value must be false")
	refuse(s.Revive, "revive: the value must be false")
	mayCrash := len(s.Churn) > 0 || slices.ContainsFunc(s.Faults, func(f sim.Fault) bool { return f.Kind == sim.FaultCrash })
	refuse(mayCrash && s.Crash != sim.CrashProcess, `crash: the value must be "process", because the machine stays up`)
	refuse(s.Network != sim.Network{Latency: s.Network.Latency}, "network: loss, duplicate and bandwidth must be 0")
	refuse(slices.ContainsFunc(s.Classes, func(c sim.Class) bool { return c.Bandwidth != 0 }), "classes: bandwidth must be 0")
	refuse(s.Disk.SyncInterval != 0, "disk.sync-interval: the value must be 0")
	paced := sim.PacedGossip(s.Gossip.Probe)
	paced.On = true
	refuse(s.Gossip.On && s.Gossip != paced, "gossip: the fields must correspond to a value of chordd --gossip-pace")
	builtIn := sim.Parameters(defaults.Node())
	for i, p := range sim.Parameters(s.Node) {
		refuse(p.Value != builtIn[i].Value && !slices.Contains(flagged, p.Name), "node.%s: chordd always uses %s", p.Name, builtIn[i].Value)
	}
	for i, f := range s.Faults {
		refuse(f.Kind != sim.FaultCrash && f.Kind != sim.FaultPause, "faults[%d].kind: the value must be crash or pause", i)
	}
	for i, w := range s.Workload {
		refuse(w.Op != sim.OpLookup && w.Op != sim.OpPut && w.Op != sim.OpGet, "workload[%d].op: the value must be lookup, put or get", i)
		refuse(w.Clients != 0 || w.TTL != 0, "workload[%d]: clients and ttl must be 0", i)
	}
	return reasons
}
