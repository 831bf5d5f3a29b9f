package sim_test

import (
	"errors"
	"fmt"
	"math"
	"os"
	"strings"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// number reads the number at the beginning of a value.
func number(t *testing.T, r node.Result) (n int64) {
	t.Helper()
	if !r.Found {
		return none
	}
	if _, err := fmt.Sscanf(strings.TrimRight(string(r.Value), "."), "%d", &n); err != nil {
		t.Fatalf("value %q: %v", r.Value, err)
	}
	return n
}

// recorder collects the history of each key.
type recorder struct {
	t    *testing.T
	keys map[string][]porcupine.Operation
	open map[int]*sim.Operation
	end  map[string]int // operations by how they ended, and keys by what they are

	owners map[string]ring.Ref // who acknowledged operations of a key
	moved  map[string]bool     // keys that had more than one owner
}

// ended adds an operation to the history of its key, if it can have had an effect or shows one.
func (r *recorder) ended(op *sim.Operation) {
	delete(r.open, op.Number)
	r.end[op.Kind+" "+op.Outcome.String()]++
	if owner, k := op.Owner, string(op.Key); !owner.IsZero() {
		r.moved[k] = r.moved[k] || !r.owners[k].IsZero() && r.owners[k] != owner
		r.owners[k] = owner
	}
	s := step{kind: op.Kind, known: op.Outcome == sim.Done, nth: -1}
	refused := op.Outcome == sim.Failed && op.Kind == sim.OpCas && errors.Is(op.Err, node.ErrCondition)
	if !s.known && !refused && (op.Outcome == sim.Failed || op.Kind == sim.OpGet) {
		return
	}
	if op.Kind == sim.OpCas && op.If == node.Always {
		return // it has not come further than to read the key
	}
	s.refused, s.known = refused, s.known || refused
	if s.version = op.Result.Version; op.Kind == sim.OpCas {
		if s.found = op.Expected.Version; op.Outcome != sim.Done {
			s.version = s.found
		}
	}
	s.value, s.expects = int64(op.Number), number(r.t, op.Expected)
	switch op.Kind {
	case sim.OpGet:
		s.result = number(r.t, op.Result)
	case sim.OpIncr:
		s.result = op.Result.Number
	}
	o := porcupine.Operation{ClientId: op.From, Input: s, Call: int64(op.Begin), Return: int64(op.End)}
	if !s.known {
		o.Return = math.MaxInt64 // it may take effect at any time from its beginning on
	}
	r.keys[string(op.Key)] = append(r.keys[string(op.Key)], o)
}

// Every key is linearizable: reads, writes and conditional operations, under every fault that there is, one after the
// other and all at once. Processes join and leave, crash, and stand still for longer than others wait before they take
// over; the network is cut, also in one direction only; a twentieth of all messages is lost, others come late or twice;
// clocks are half a second apart and set back; and sometimes the power of all fails.
func TestLinearizable(t *testing.T) {
	skipUnderRace(t)
	const scenario = `
name: linearizable
nodes: %d
duration: 1m
heal: 3m
node: {successors: 4, min-timeout: 1s, ring-timeout: 2s, grace: 10s%s}
network: {latency: {model: exponential, mean: 20ms}, loss: %v, duplicate: 0.05}
disk: {sync-latency: 5ms}
checks: {every: 1s, data: true}
faults:
  - {kind: clock, at: 5s, for: 40s, nodes: [3], offset: 250ms}
  - {kind: clock, at: 10s, for: 40s, nodes: [0], offset: -250ms}
%s
workload:
  - {op: put, rate: 4, keys: 24, retries: 20, timeout: 30s}
  - {op: get, rate: 16, keys: 24, timeout: 30s}
  - {op: delete, rate: 1, keys: 24, retries: 20, timeout: 30s}
  - {op: cas, rate: 8, keys: 24, retries: 20, timeout: 30s}
  - {op: incr, rate: 4, keys: 8, retries: 20, timeout: 20s}
`
	for _, c := range []struct {
		name   string
		nodes  int
		loss   float64
		node   string
		faults string
	}{
		{"crashes", 5, 0.01, "", `
  - {kind: crash, at: 2s, every: 4s, until: 13s, for: 400ms, count: 1}
  - {kind: crash, at: 17s, every: 6s, until: 30s, for: 2s, count: 1}
  - {kind: crash, at: 50s, every: 3s, for: 1s, count: 2}`},
		{"pauses", 5, 0.01, "", `
  - {kind: pause, at: 2s, every: 4s, until: 18s, for: 1500ms, count: 1}
  - {kind: pause, at: 20s, every: 6s, until: 35s, for: 5s, count: 2}
  - {kind: pause, at: 39s, every: 8s, until: 56s, for: 8s, count: 1}`},
		{"cuts", 7, 0.01, "", `
  - {kind: partition, at: 5s, for: 12s, shares: [0.6, 0.4]}
  - {kind: oneway, at: 20s, for: 10s, count: 2}
  - {kind: partition, at: 35s, for: 12s, shares: [0.4, 0.3, 0.3]}`},
		{"everything", 8, 0.05, "", everything},
		{"everything at five replicas", 8, 0.05, ", replicas: 5, write-quorum: 3, read-quorum: 3", everything},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "everything" {
				testtier.FullOnly(t)
			}
			linearizable(t, fmt.Sprintf(scenario, c.nodes, c.node, c.loss, c.faults))
		})
	}
}

// everything is all faults at once.
const everything = `
  - {kind: clock, at: 20s, for: 10s, count: 2, offset: -250ms}
  - {kind: partition, at: 4s, every: 15s, for: 6s, shares: [0.6, 0.4]}
  - {kind: oneway, at: 4s, every: 15s, for: 6s, count: 1}
  - {kind: pause, at: 2s, every: 8s, for: 6s, count: 1}
  - {kind: crash, at: 2s, every: 8s, for: 2s, count: 1}
  - {kind: crash, at: 32s, for: 1s, share: 1}
churn:
  - {kind: poisson, joins: 0.1, leaves: 0.05, crashes: 0.05, off: {mean: 5s}, floor: 6}`

// linearizable runs a scenario with some seeds, or those that CHORD_HISTORY_SEEDS names (101-200), and checks the
// histories.
func linearizable(t *testing.T, scenario string) {
	first, last := uint64(1), testtier.Pick[uint64](1, 10)
	if text := os.Getenv("CHORD_HISTORY_SEEDS"); text != "" {
		if _, err := fmt.Sscanf(text, "%d-%d", &first, &last); err != nil {
			t.Fatal(err)
		}
	}
	ends := make(map[string]int)
	for seed := first; seed <= last; seed++ {
		s := parse(t, scenario)
		s.Seed = seed
		if err := checkHistories(t, s, ends); err != nil {
			t.Errorf("seed %d: %v", s.Seed, err)
		}
	}
	t.Log(ends)
	want := []string{"incr done", "cas done", "cas failed", "cas unknown", "put done", "get done", "delete done", "key", "count", "moved"}
	// After a crash or a pause, the retry of an increment learns its outcome from the next owner.
	if strings.Contains(scenario, "kind: partition") {
		want = append(want, "incr unknown")
	}
	for _, end := range want {
		if ends[end] == 0 {
			t.Errorf("no %q: the histories say nothing about it", end)
		}
	}
}

// checkHistory is what finds a history that is not linearizable.
const checkHistory = "History"

// checkHistories runs a scenario and checks the history of each key. It counts how operations end.
func checkHistories(t *testing.T, s sim.Scenario, ends map[string]int) error {
	r := recorder{
		t: t, keys: make(map[string][]porcupine.Operation), open: make(map[int]*sim.Operation), end: ends,
		owners: make(map[string]ring.Ref), moved: make(map[string]bool),
	}
	_, err := sim.Run(t.Context(), s, sim.Observer{Begin: func(op *sim.Operation) { r.open[op.Number] = op }, End: r.ended})
	if err != nil {
		return err
	}
	for _, op := range r.open { // of these nobody knows
		op.Outcome, op.End = sim.Unknown, s.Duration
		r.ended(op)
	}
	for k, history := range r.keys {
		ends[strings.TrimRight(k, "-0123456789")]++
		if r.moved[k] {
			ends["moved"]++
		}
		if got := check(history); got != porcupine.Ok {
			t.Logf("%s of seed %d:\n%s", k, s.Seed, describe(simpler(history)))
			return &sim.Violation{Check: checkHistory, Detail: fmt.Sprintf("the history of %s, of %d operations, linearizable: %s", k, len(history), got)}
		}
	}
	return nil
}
