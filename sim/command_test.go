package sim_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

func shippedScenario(t *testing.T, name string) sim.Scenario {
	t.Helper()
	s, err := sim.ReadScenario("shipped:" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Forty-eight clients on eight servers share one object. The clients of the owner and of its replicas must not crowd
// out the others.
func TestCommandsAreServedFairly(t *testing.T) {
	skipUnderRace(t)
	for _, op := range []string{sim.OpQueue, sim.OpHash, sim.OpBank} {
		t.Run(op, func(t *testing.T) {
			s := parse(t, `
nodes: 8
placement: slot
network: {latency: {model: uniform, min: 200us, max: 600us}}
disk: {sync-latency: 1ms}
gossip: {on: true}
heal: 1m
workload: [{op: `+op+`, clients: 48, keys: 1, from: 5s}]
checks: {data: true, replies: true}
`)
			s.Duration = 5*time.Second + testtier.Pick(2*time.Second, 5*time.Second)
			done := make([]int, s.Nodes)
			runScenario(t, s, sim.Observer{End: func(op *sim.Operation) {
				done[op.From]++
				// A transaction whose watched keys have changed gets an answer, not an error.
				if op.Outcome != sim.Done && !errors.Is(op.Err, node.ErrCondition) && !errors.Is(op.Err, program.ErrChanged) {
					t.Errorf("operation %d ended as %v: %v", op.Number, op.Outcome, op.Err)
				}
			}})
			if t.Logf("by server: %v", done); slices.Min(done) < 12 || 2*slices.Min(done) < slices.Max(done) {
				t.Errorf("the clients of the servers completed %v commands, want none with less than half of another", done)
			}
		})
	}
}

// The workloads reach the parts of the implementation that they exist for.
func TestCommandsUseJournalsAndPages(t *testing.T) {
	skipUnderRace(t)
	s := shippedScenario(t, "commands")
	s.Faults, s.Churn, s.Duration = nil, nil, 40*time.Second
	seen := make(map[string]bool)
	written := make(map[string]node.Version)
	note := func(r *node.Record) {
		page, before := bytes.HasPrefix(r.Key, []byte("\x00chord.page\x00")), written[string(r.Key)]
		for what, happened := range map[string]bool{
			"a journal":                 node.IsJournal(r.Key) && !r.Tombstone,
			"receipts in a journal":     node.IsJournal(r.Key) && r.Receipts != "",
			"receipts in a key":         !node.IsJournal(r.Key) && r.Receipts != "",
			"a large reply":             bytes.HasPrefix(r.Key, []byte("\x00chord.reply\x00")),
			"a page that is rewritten":  page && !r.Tombstone && !before.IsZero() && r.Version.Newer(before),
			"a page that is deleted":    page && r.Tombstone,
			"a page that has two sides": page && !r.Tombstone && !written[string(otherSide(r.Key))].IsZero(),
		} {
			seen[what] = seen[what] || happened
		}
		written[string(r.Key)] = r.Version
	}
	runScenario(t, s, sim.Observer{Prepare: func(o *sim.Options) {
		check := o.Heeded
		o.Heeded = func(h *sim.Host, by node.Ballot, records []node.Record, wants []node.Want, err error) {
			check(h, by, records, wants, err)
			for i := range records {
				note(&records[i])
			}
		}
	}})
	if len(seen) == 0 {
		t.Fatal("no replica stored anything")
	}
	for what, happened := range seen {
		if !happened {
			t.Errorf("no replica stored %s", what)
		}
	}
}

// otherSide returns the second key of a page that has been relocated.
func otherSide(key []byte) []byte {
	other := slices.Clone(key)
	other[len(other)-1] ^= 1
	return other
}

const threeServers = `
nodes: 3
placement: slot
duration: 20s
heal: 1m
workload: [{op: counter, rate: 2, keys: 1}]
`

func wantViolation(t *testing.T, check string, s sim.Scenario, o sim.Observer) {
	t.Helper()
	var v *sim.Violation
	if _, err := sim.Run(t.Context(), s, o); !errors.As(err, &v) || v.Check != check {
		t.Errorf("got %v, want a violation of %s", err, check)
	}
}

func TestMissingReplyIsReported(t *testing.T) {
	s := parse(t, threeServers+"faults: [{kind: stall, share: 1}]\nchecks: {replies: true}")
	wantViolation(t, sim.CheckReply, s, sim.Observer{})
}

func TestLeftJournalIsReported(t *testing.T) {
	key := []byte("\x00chord.journal\x00{unused}")
	journal := node.Record{Place: ring.BySlot.Of(key), Key: key, Value: []byte("x"), Version: node.Version{Time: 1, Origin: 1}}
	wantViolation(t, sim.CheckJournal, parse(t, threeServers+"checks: {data: true}"), sim.Observer{Start: func(w *sim.World) {
		for _, h := range w.Hosts() {
			if _, err := h.Store().Apply([]node.Record{journal}); err != nil {
				t.Error(err)
			}
		}
	}})
}
