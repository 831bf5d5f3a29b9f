package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

const fiveWithKeys = `
nodes: 5
duration: 40s
network: {latency: {model: constant, mean: 1ms}}
workload:
  - {op: put, rate: 1, keys: 30, preload: 2s, until: 3s}
  - {op: get, rate: 30, keys: 30, from: 30s}
`

// The inspection of the disks must find exactly the keys that clients cannot read, or read without their value.
func TestKeyStateAgreesWithClients(t *testing.T) {
	for name, test := range map[string]struct {
		text              string
		unavailable, lost bool
	}{
		"one replica gone":  {"faults: [{kind: crash, at: 5s, for: 1s, count: 1, return: new}]", false, false},
		"a majority gone":   {"faults: [{kind: crash, at: 5s, for: 1s, nodes: [0, 2], return: new}]", true, false},
		"all replicas gone": {"faults: [{kind: crash, at: 5s, for: 1s, count: 4, return: new}]", true, true},
		"all replicas down": {"faults: [{kind: crash, at: 5s, count: 4}]", true, false},
		"no links":          {"faults: [{kind: cut, at: 5s, count: 5}]", true, false},
		"bridged links":     {"faults: [{kind: cut, at: 5s, count: 4}]", false, false},
		"an empty survivor": {"node: {forget-dead: 8s}\nfaults: [{kind: partition, for: 4s, nodes: [0]}, {kind: crash, at: 3500ms, nodes: [1, 2, 3, 4]}]", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := parse(t, fiveWithKeys+test.text)
			s.Node.Grace = time.Minute
			if s.Node.ForgetDead > 0 {
				s.Node.Replicas = 5
			}
			failed, stale := map[string]bool{}, map[string]bool{}
			res := runScenario(t, s, sim.Observer{End: func(op *sim.Operation) {
				if op.Stale {
					stale[string(op.Key)] = true
				} else if op.Kind == sim.OpGet && op.Outcome == sim.Failed {
					failed[string(op.Key)] = true
				}
			}})
			got := res.Rows[3].Keys
			if got.Written == 0 || got.Unavailable > 0 != test.unavailable || got.Lost > 0 != test.lost || got.EverLost != got.Lost {
				t.Errorf("got %+v, want unavailable keys: %v, lost keys: %v", got, test.unavailable, test.lost)
			}
			if got.Unavailable != len(failed) || !test.unavailable && got.Lost != len(stale) {
				t.Errorf("got %+v, but the gets of %d keys failed, and those of %d were stale", got, len(failed), len(stale))
			}
		})
	}
}

func TestKeysOfCommandsAreInspected(t *testing.T) {
	res := runScenario(t, parse(t, `
nodes: 3
duration: 20s
placement: slot
workload: [{op: hash, rate: 5, keys: 2, until: 8s}]
faults: [{kind: crash, at: 15s, count: 3, return: new}]
`), sim.Observer{})
	before, after := res.Rows[0].Keys, res.Rows[1].Keys
	if before != (sim.KeyState{Written: 2}) || after != (sim.KeyState{Written: 2, Unavailable: 2, Lost: 2, EverLost: 2}) {
		t.Errorf("got %+v before all servers crashed, and %+v afterward", before, after)
	}
}

func TestDeadServersStayDead(t *testing.T) {
	for _, departures := range []string{
		"churn: [{kind: poisson, from: 5s, until: 6s, crashes: 100, floor: 3}]",
		"churn: [{kind: poisson, from: 5s, until: 6s, crashes: 100, floor: 3, off: {mean: 1h}, return: new}]",
		"faults: [{kind: crash, at: 5s, for: 1s, nodes: [0, 2], return: new}]",
	} {
		s := parse(t, fiveWithKeys+"heal: 1m\n"+departures)
		res, err := sim.Run(t.Context(), s, sim.Observer{})
		if res.Violation == nil || res.Violation.Check != sim.CheckHeal || res.Keys.Unavailable == 0 || res.Revived > 0 {
			t.Errorf("%s: got %+v and error %v, want a failed recovery", departures, res.Keys, err)
		}
		s.Revive = true
		if res := runScenario(t, s, sim.Observer{}); res.Revived != 1 || res.Keys.Unavailable > 0 {
			t.Errorf("%s, with revive: got %+v and %d revived servers, want one", departures, res.Keys, res.Revived)
		}
	}
}

// The only seed of a joining server crashes for good, and the ring has no member at all when the faults end.
func TestJoinerOutlivesItsSeeds(t *testing.T) {
	runScenario(t, parse(t, `
nodes: 4
duration: 20s
heal: 2m
churn:
  - {kind: flash-crowd, from: 5s, within: 1ms, count: 1}
faults:
  - {kind: crash, at: 2s, nodes: [1, 2, 3]}
  - {kind: crash, at: 5001ms, nodes: [0], return: new}
`), sim.Observer{})
}

// The last partition of this run ends while an isolated node surveys the whole ring. The node must serve its own keys
// without first asking the owners of all the others.
func TestElectionNarrowsAfterPartition(t *testing.T) {
	testtier.FullOnly(t)
	runScenario(t, parse(t, `
seed: 770046
nodes: 50
groups: 5
duration: 30m
heal: 5m
placement: slot
node: {grace: 1m}
series: 1m
revive: true
checks: {every: 10s, ring: true, lookups: true, data: true}
churn: []
workload: []
faults:
  - {kind: crash, every: 90s, for: 20s, count: 1}
  - {kind: crash, every: 3m, for: 2m, count: 1}
  - {kind: pause, every: 2m, for: 800ms, count: 2}
  - {kind: pause, every: 5m, for: 15s, count: 1}
  - {kind: partition, every: 10m, for: 30s, shares: [0.5, 0.5]}
  - {kind: partition, every: 8m, for: 20s, share: 0.1}
  - {kind: oneway, every: 8m, for: 15s, count: 1}
`), sim.Observer{})
}

// A peer-to-peer ring replaces dead replicas fast enough to keep every quorum, even if all servers are far apart.
func TestPeerToPeerRepairKeepsUp(t *testing.T) {
	testtier.FullOnly(t)
	var crashes []string
	for i := range 8 {
		crashes = append(crashes, fmt.Sprintf("{kind: crash, at: %ds, for: 1s, nodes: [%d], return: new}", 10+7*i, i))
	}
	res := runScenario(t, parse(t, `
preset: chordd
nodes: 12
duration: 70s
series: 1s
node: {peer-to-peer: true}
network: {latency: {model: constant, mean: 50ms}}
workload: [{op: put, rate: 5, keys: 500, preload: 5s}]
faults: [`+strings.Join(crashes, ", ")+"]"), sim.Observer{})
	if i := slices.IndexFunc(res.Rows, func(r sim.Row) bool { return r.Keys.Unavailable > 0 }); i >= 0 {
		t.Errorf("at %v: got %+v, want no unavailable key", res.Rows[i].At, res.Rows[i].Keys)
	}
}
