package sim_test

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/sim"
)

const steadyWrites = `
nodes: 3
duration: 20s
node: {grace: 2m}
network: {latency: {model: constant, mean: 1ms}}
disk: {record-latency: 100us}
workload: [{op: put, rate: 20, keys: 200, preload: 1s}]
faults: [{kind: crash, at: 2s, for: 5s, nodes: [1]}]
checks: {data: true, replicated: 10s}
`

func TestReplicatedCheck(t *testing.T) {
	s := parse(t, steadyWrites)
	checked := runScenario(t, s, sim.Observer{}).Checked
	active := checked[slices.IndexFunc(checked, func(c sim.Coverage) bool { return c.Check == "replicated" })].Active
	if active < 3*time.Second || active > 15*time.Second {
		t.Errorf("the keys had all their replicas for %v, want the time outside the crash and the repair", active)
	}

	s.Node.RepairRate, s.Node.BatchRecords = 100, 2
	wantViolation(t, "Replicated", s, sim.Observer{})

	s.Faults[0].For = 0 // a server that is down cannot catch up
	runScenario(t, s, sim.Observer{})
}
