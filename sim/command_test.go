package sim_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/testutil/testtier"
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
			if op != sim.OpQueue {
				testtier.FullOnly(t)
			}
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
			s.Duration = 5*time.Second + testtier.Pick(time.Second, 5*time.Second)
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
	logged := make(map[string]bool)
	seen := make(map[string]bool)
	written := make(map[string]node.Version)
	note := func(r *node.Record) {
		page, before := bytes.HasPrefix(r.Key, []byte("\x00chord.page\x00")), written[string(r.Key)]
		journal, log := node.IsJournal(r.Key) && !r.Tombstone, r.Form != node.Plain && redo.HasLog(r.Value)
		for what, happened := range map[string]bool{
			"a segment of a journal":    journal && !bytes.HasSuffix(r.Key, []byte("}")),
			"a log":                     log,
			"a checkpoint":              logged[string(r.Key)] && !log && !r.Tombstone,
			"a journal":                 journal,
			"receipts in a journal":     node.IsJournal(r.Key) && r.Receipts != "",
			"receipts in a key":         !node.IsJournal(r.Key) && r.Receipts != "",
			"a large reply":             bytes.HasPrefix(r.Key, []byte("\x00chord.reply\x00")),
			"a page that is rewritten":  page && !r.Tombstone && !before.IsZero() && r.Version.Newer(before),
			"a page that is deleted":    page && r.Tombstone,
			"a page that has two sides": page && !r.Tombstone && !written[string(otherSide(r.Key))].IsZero(),
		} {
			seen[what] = seen[what] || happened
		}
		written[string(r.Key)], logged[string(r.Key)] = r.Version, log
	}
	observer := observeRecords(func(records []node.Record) {
		for i := range records {
			note(&records[i])
		}
		const overlap = "a journal together with the keys of the previous one"
		seen[overlap] = seen[overlap] || overlaps(records)
	})
	// In some runs, no queue grows long enough for pages and then shrinks again.
	for s.Seed = 1; s.Seed <= 5; s.Seed++ {
		clear(written)
		clear(logged)
		runScenario(t, s, observer)
		if !slices.Contains(slices.Collect(maps.Values(seen)), false) {
			break
		}
	}
	if len(seen) == 0 {
		t.Fatal("no replica stored anything")
	}
	for what, happened := range seen {
		if !happened {
			t.Errorf("no replica stored %s", what)
		}
	}
}

// observeRecords returns an observer that calls f with the records of every message that a replica gets.
func observeRecords(f func(records []node.Record)) sim.Observer {
	return sim.Observer{Prepare: func(o *sim.Options) {
		check := o.Heeded
		o.Heeded = func(h *sim.Host, by node.Ballot, records []node.Record, wants []node.Want, err error) {
			check(h, by, records, wants, err)
			f(records)
		}
	}}
}

// overlaps reports whether a message has both a journal and a key of a bank with the same hash tag.
func overlaps(records []node.Record) bool {
	return slices.ContainsFunc(records, func(journal node.Record) bool {
		return node.IsJournal(journal.Key) && !journal.Tombstone && slices.ContainsFunc(records, func(r node.Record) bool {
			return bytes.Contains(r.Key, []byte(":bank:")) && bytes.Equal(ring.Tag(r.Key), ring.Tag(journal.Key))
		})
	})
}

// The servers write format 7 only during the fault.
func TestDowngradeFault(t *testing.T) {
	skipUnderRace(t)
	s := shippedScenario(t, "commands")
	s.Faults, s.Churn, s.Duration = []sim.Fault{{Kind: "downgrade", At: 5 * time.Second, For: 5 * time.Second}}, nil, 15*time.Second
	var formats []uint64 // the flags of the journals, without repetitions
	var newest node.Version
	runScenario(t, s, observeRecords(func(records []node.Record) {
		for _, r := range records {
			if node.IsJournal(r.Key) && string(ring.Tag(r.Key)) == "tag-0" && !r.Tombstone && r.Version.Newer(newest) {
				formats, newest = slices.Compact(append(formats, r.Flags)), r.Version
			}
		}
	}))
	if want := []uint64{redo.JournalFlags, 0, redo.JournalFlags}; !slices.Equal(formats, want) {
		t.Errorf("the journals had the flags %v in turn, want %v", formats, want)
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

// Servers write the current data format even if they run no Redis commands.
func TestCurrentFormatWithoutCommands(t *testing.T) {
	var flags []uint64
	o := sim.DefaultOptions()
	o.Placement = ring.BySlot
	o.Heeded = func(_ *sim.Host, _ node.Ballot, records []node.Record, _ []node.Want, _ error) {
		for _, r := range records {
			if node.IsJournal(r.Key) && !r.Tombstone {
				flags = slices.Compact(append(flags, r.Flags))
			}
		}
	}
	w := newRing(t, 3, o)
	txn, err := node.Txn([]node.Op{{Kind: node.OpPut, Key: []byte("{t}a")}, {Kind: node.OpPut, Key: []byte("{t}b")}})
	if err != nil {
		t.Fatal(err)
	}
	on(t, w.Host(0), w, func(p *node.Process) { _, err = p.Do(context.Background(), txn) })
	if want := []uint64{redo.JournalFlags}; err != nil || !slices.Equal(flags, want) {
		t.Errorf("got journals with the flags %v and the error %v, want %v", flags, err, want)
	}
}
