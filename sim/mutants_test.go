//go:build mutants

package sim_test

import (
	"cmp"
	"errors"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

// mutant is a safeguard that is taken away, or two that guard the same, and what must notice: the search of a drill, or
// a scenario with a seed or one of those that follow, made for the situation that the safeguard is for. With the
// safeguard in place nothing must be found there.
type mutant struct {
	ring, node string
	sender     string // of package retry
	reach      string
	replay     string // of package setaside
	drill      string // or
	scenario   string // the name of a shipped scenario or of a file in testdata/mutants (for checkOutage: a kind), with
	seed       uint64
	check      string
}

func (m mutant) name() string {
	switch {
	case m.sender != "":
		return m.sender
	case m.replay != "":
		return m.replay
	case m.reach != "":
		return m.reach
	case m.ring == "":
		return m.node
	case m.node == "":
		return m.ring
	}
	return m.ring + "+" + m.node
}

// Each safeguard is there because something goes wrong without it, and a check notices. adopt-any, drop-any and
// join-anywhere are guarded twice: a node runs one round of stabilization at a time, and looks for its place until
// nobody stands between, so that both have to go.
var mutants = []mutant{
	{ring: "adopt-bare", drill: "join-before-crash", check: sim.CheckHeal},
	{ring: "predecessor-any", drill: "join-behind-crash", check: sim.CheckSuccession},
	{ring: "predecessor-unset", drill: "join-before-crash", check: sim.CheckLocalState},
	{ring: "predecessor-kept", drill: "join-before-crash", check: sim.CheckHeal},
	{ring: "adopt-any", node: "rounds-overlap", drill: "join-before-crash", check: sim.CheckSuccession},
	{ring: "drop-any", node: "rounds-overlap", drill: "join-before-crash", check: sim.CheckSuccession},
	{ring: "join-anywhere", node: "join-far", drill: "join-among-six", check: string(ring.SufficientPrincipals)},
	{node: "adopt-unasked", drill: "join-before-crash", check: sim.CheckHeal},

	{node: "serve-early", scenario: "joins-abreast", seed: 1, check: sim.CheckOwners},
	{node: "avoid-none", scenario: "quick-lookups", seed: 1, check: sim.CheckLookup},
	{node: "heal-never", scenario: "cut", seed: 1, check: sim.CheckHeal},
	{node: "check-rarely", scenario: "two-sides", seed: 1, check: sim.CheckHeal},
	{node: "shortcut-never", scenario: "unchecked-segments", seed: 1, check: sim.CheckHeal},
	{node: "defer-never", seed: 1, check: checkDeposed},
	{node: "dispute-never", scenario: "mute", seed: 1, check: checkOutage},
	{node: "outvoted-kept", seed: 1, check: checkAside},
	{node: "ack-early", scenario: "leaving", seed: 1, check: sim.CheckAck},
	{node: "ack-own-late", scenario: "slow-disk", seed: 1, check: sim.CheckAck},
	{node: "retry-anew", scenario: "repeated", seed: 1, check: sim.CheckOnce},
	{node: "read-unrepaired", scenario: "hot-key", seed: 1, check: sim.CheckSpread},
	{node: "repair-never", scenario: "crashes", seed: 1, check: sim.CheckHeal},
	{node: "tombstone-early", scenario: "leaving", seed: 1, check: sim.CheckAck},
	{node: "history-forgotten", scenario: "conditions", seed: 9, check: sim.CheckCount},
	{node: "tombstone-unconfirmed", scenario: "unconfirmed", seed: 30, check: sim.CheckHeal},
	{node: "expiry-ignored", scenario: "expiry", seed: 1, check: sim.CheckExpiry},
	{node: "expiry-lost", scenario: "expiry", seed: 1, check: sim.CheckExpiry},
	{node: "clock-forgotten", scenario: "clocks-back-at-start", seed: 3, check: sim.CheckClock},
	{node: "leave-bare", scenario: "leaving", seed: 1, check: sim.CheckHandOver},
	{node: "read-unsynced", scenario: "slow-sync", seed: 1, check: sim.CheckSpread},
	{node: "read-unsynced", scenario: "crash-during-sync", seed: 1, check: sim.CheckAnswers},
	{node: "resume-any", scenario: "all-stop", seed: 7, check: sim.CheckHeal},

	{node: "retry-anew", scenario: "rough", seed: 1, check: sim.CheckAnswers},
	{node: "version-below", scenario: "rough", seed: 2, check: sim.CheckAnswers},
	{node: "ack-early", scenario: "rough", seed: 2, check: sim.CheckAnswers},
	{node: "read-alone", scenario: "rough", seed: 4, check: sim.CheckAnswers},
	{node: "read-unrepaired", scenario: "rough", seed: 8, check: sim.CheckAnswers},
	{node: "requests-left", scenario: "rough", seed: 2, check: sim.CheckAnswers},
	{node: "newcomers-witness", scenario: "rough", seed: 19, check: sim.CheckAnswers},

	// Senders and deadlines.
	{sender: "sender-forgets-unknown", scenario: "commands", seed: 5, check: sim.CheckRefused},
	{sender: "sender-resends-anew", scenario: "commands", seed: 3, check: sim.CheckOnce},
	{node: "deadline-ignored", scenario: "late-requests", seed: 19, check: sim.CheckLate},
	{node: "deadline-ignored", scenario: "late-in-paused", seed: 1, check: sim.CheckLate},

	// Partial network faults. TestMutantsLateSteps catches the remaining mutant of package reach.
	{reach: "never-down", scenario: "partial/hang", seed: 1, check: sim.CheckServes},
	{reach: "never-bridge", scenario: "partial/cut", seed: 1, check: sim.CheckServes},
	{reach: "admit-all", scenario: "partial/mute", seed: 1, check: sim.CheckServes},

	// Servers that return without their latest data.
	{node: "purge-unelected", scenario: "old-disk", seed: 1, check: sim.CheckHeal},
	{node: "synced-unrecorded", scenario: "old-disk-votes", seed: 1, check: sim.CheckHeal},
	{node: "synced-uninherited", scenario: "old-disk-votes", seed: 1, check: sim.CheckHeal},
	{node: "outdated-votes", scenario: "old-disk-votes", seed: 1, check: sim.CheckHeal},
	{node: "refill-unconfirmed", scenario: "old-disk-deposed", seed: 2, check: sim.CheckAnswers},
	{node: "settled-alone", scenario: "rolling-empty", seed: 1, check: sim.CheckHeal},

	{node: "snapshot-unpaused", scenario: "snapshots", seed: 1, check: "Snapshot"},

	// Peers that return. The tests of package node detect every rule of the replay.
	{node: "abandoned-deleted", scenario: "returning-peers", seed: 6, check: "Returned"},
	{replay: "versions-renewed", scenario: "returning-peers", seed: 6, check: "Returned"},
	{replay: "tombstones-skipped", scenario: "returning-peers", seed: 6, check: "Returned"},
	{replay: "losers-dropped", scenario: "returning-peers", seed: 6, check: "Returned"},
	{replay: "pending-confirmed", scenario: "returning-peers", seed: 148, check: "Returned"},
	{node: "rejoined-unchecked", scenario: "returning-peers", seed: 259, check: "Returned"},

	// Peers that work offline. The tests of package node detect the remaining rules.
	{replay: "offline-unreplayed", scenario: "offline-flapping", seed: 1, check: sim.CheckHeal},
	{replay: "offline-unrelated", scenario: "offline-flapping", seed: 1, check: "Returned"},
	{replay: "losers-dropped", scenario: "offline-flapping", seed: 1, check: "Returned"},
	{replay: "displaced-dropped", scenario: "offline-flapping", seed: 1, check: "Returned"},
	{replay: "offline-unread", scenario: "offline-flapping", seed: 1, check: "OwnWrites"},
	{replay: "offline-bypassed", scenario: "offline-flapping", seed: 1, check: "OwnWrites"},
	{replay: "offline-dropped-early", scenario: "offline-flapping", seed: 10, check: "OwnWrites"},
	{node: "empty-copy-kept", scenario: "offline-empty", seed: 1, check: sim.CheckHeal},
	{node: "offline-unfilled", scenario: "offline-firewall", seed: 1, check: "Offline"},
	{node: "copy-swept", scenario: "offline-dropped", seed: 76, check: "FullCopy"},
	{node: "half-outranks", scenario: "offline-rivals", seed: 1, check: "QuorumKept"},
	{node: "survivors-last", scenario: "offline-interrupted", seed: 1, check: "QuorumKept"},
	{node: "result-unbacked", scenario: "offline-overtaken", seed: 8, check: "Returned"},
	{replay: "exchange-never", scenario: "offline-morning", seed: 1, check: "Exchanged"},
	{node: "returned-outranks", scenario: "offline-returned", seed: 1, check: "QuorumKept"},
	{node: "offline-refusals-trusted", scenario: "offline-firewall", seed: 1, check: "QuorumKept"},
	{node: "ack-early", scenario: "offline-rough", seed: 1, check: "QuorumKept"}, // the ring's version falls
	{node: "expiry-leads", scenario: "peers-lone-clock", seed: 2, check: sim.CheckExpiry},
	{node: "lone-removes", scenario: "peers-lone-clock", seed: 1, check: "Returned"},
	{replay: "expiry-uncorrected", scenario: "peers-slow-clock", seed: 1, check: sim.CheckExpiry},

	// Corrupt disks.
	{node: "damaged-owner-reads", scenario: "corruption", seed: 416, check: sim.CheckAnswers},
	{node: "damaged-certifies", scenario: "corruption-early", seed: 51, check: sim.CheckCopies},
	{node: "damaged-votes", scenario: "corruption", seed: 1, check: sim.CheckCopies},

	// Deltas.
	{node: "delta-unchecked", scenario: "commands", seed: 49, check: sim.CheckValue},

	// Near reads.
	{node: "near-minority", scenario: "reads", seed: 1, check: sim.CheckAnswers},
	{node: "near-any-version", scenario: "reads", seed: 1, check: sim.CheckAnswers},
	{node: "near-promised", scenario: "reads", seed: 200, check: sim.CheckAnswers},
	{node: "near-expired", scenario: "skewed-expiry", seed: 1, check: sim.CheckExpiry},
	{node: "near-expiry-unasked", scenario: "skewed-expiry", seed: 1, check: sim.CheckExpiry},

	// Journals. A simulated message delivers all records of a commit or none, so the mutants that show only when a
	// replica has a part of them are left to the tests of package node.
	{node: "unjournaled", scenario: "mid-commit", seed: 8, check: sim.CheckStale},
	{node: "journal-missed", scenario: "commands", seed: 4, check: sim.CheckCount},
	{node: "several-anew", scenario: "filling", seed: 1, check: sim.CheckOnce},

	// Programs.
	{node: "receipts-ignored", scenario: "commands", seed: 1, check: sim.CheckOnce},
	{node: "receipts-ignored", scenario: "failover", seed: 7, check: sim.CheckQueue},
	{node: "receipts-dropped", scenario: "commands", seed: 1, check: sim.CheckOnce},
	{node: "floor-ignored", scenario: "commands", seed: 1, check: sim.CheckOnce},
	{node: "messages-overlap", scenario: "commands", seed: 11, check: sim.CheckOnce},
	{node: "canceled-unwritten", scenario: "busy-tag", seed: 23, check: sim.CheckOnce},
	{node: "program-reads-underway", scenario: "commands", seed: 8, check: sim.CheckQueue},
	{node: "retry-unrecorded", scenario: "late-pops", seed: 10, check: sim.CheckOnce},
	{node: "abort-keeps-receipts", scenario: "filling", seed: 2, check: sim.CheckOnce},
	{node: "program-unconfirmed", scenario: "deposed", seed: 12, check: sim.CheckStale},
	{node: "ballot-per-commit", scenario: "regained", seed: 3, check: sim.CheckOnce},

	// The owner's loop.
	{node: "turns-overlap", scenario: "busy-tag", seed: 1, check: sim.CheckOnce},
	{node: "overlap-reads-store", scenario: "busy-tag", seed: 1, check: sim.CheckCount},
	{node: "staged-uncommitted", scenario: "mid-commit", seed: 140, check: sim.CheckOnce},
	{node: "log-shown", scenario: "logs", seed: 1, check: sim.CheckValue},
}

// take takes the safeguards of a mutant away until the test ends.
func (m mutant) take(t *testing.T) {
	t.Helper()
	ring.SetMutant(m.ring)
	node.SetMutant(m.node)
	reach.SetMutant(m.reach)
	setaside.SetMutant(m.replay)
	retry.SetMutant(m.sender)
	t.Cleanup(func() {
		ring.SetMutant("")
		node.SetMutant("")
		retry.SetMutant("")
		reach.SetMutant("")
		setaside.SetMutant("")
	})
}

func TestMutants(t *testing.T) {
	passed := make(map[mutant]bool) // control runs, which many rows share
	for _, m := range mutants {
		t.Run(m.name(), func(t *testing.T) {
			// TestExploreShippedDrills is the control for the drills.
			if control := (mutant{scenario: cmp.Or(m.scenario, m.check), seed: m.seed}); m.drill == "" && !passed[control] {
				if err := m.run(t); err != nil {
					t.Fatalf("with the safeguard: %v", err)
				}
				passed[control] = true
			}
			m.take(t)
			pinned := m.seed
			err := m.run(t)
			// A seed finds what it finds until the code behaves differently. Bound: each mutant is caught within 1,000 seeds.
			// With some seeds, another check notices the mutant first.
			for tried := 1; (err == nil || m.otherCheck(err)) && m.drill == "" && tried < 1000; tried++ {
				m.seed++
				err = m.run(t)
			}
			var v *sim.Violation
			if !errors.As(err, &v) || v.Check != m.check {
				t.Errorf("got %v, want a violation of %s", err, m.check)
			} else if m.seed != pinned {
				t.Logf("stale seed: change %d to %d for %s in %q", pinned, m.seed, m.name(), m.scenario)
			}
		})
	}
}

// A wrong verdict costs too little time for a check of a scenario to notice it, so this mutant needs an exact schedule.
var lateSteps = mutant{reach: "late-steps-count"}

func TestMutantsLateSteps(t *testing.T) {
	lateSteps.take(t)
	if err := callAcrossPause(t); !errors.Is(err, node.ErrUnreachable) {
		t.Errorf("got %v, want the peer declared down", err)
	}
}

// otherCheck reports whether err is a violation of a check other than the expected one.
func (m mutant) otherCheck(err error) bool {
	var v *sim.Violation
	return errors.As(err, &v) && v.Check != m.check
}

// run searches the drill of a mutant, or runs its scenario, and returns what a check finds.
func (m mutant) run(t *testing.T) error {
	if m.drill != "" {
		return m.search(t)
	}
	if m.check == checkOutage {
		return outageOf(m.scenario, m.seed).check(t)
	}
	if m.check == checkDeposed {
		return deposedInMerge(t, m.seed)
	}
	if m.check == checkAside {
		return returnAside(t, m.seed)
	}
	if m.check == checkHistory {
		return checkHistories(t, m.scene(t), make(map[string]int))
	}
	var observer sim.Observer
	if m.scenario == "offline-interrupted" {
		observer = cutOffAtForcedResult()
	}
	_, err := sim.Run(t.Context(), m.scene(t), observer)
	return err
}

// cutOffAtForcedResult disconnects host 2 for a minute, at the moment at which it stores its own forced election.
func cutOffAtForcedResult() sim.Observer {
	var w *sim.World
	done := false
	return sim.Observer{Start: func(world *sim.World) { w = world }, Prepare: func(o *sim.Options) {
		checks := o.Deeded
		o.Deeded = func(h *sim.Host) {
			checks(h)
			promises, _ := h.Store().Deeds() // a store in memory never fails
			own := func(d node.Promise) bool { return d.Lineage.Forced != 0 && d.Group[0].Addr == h.Addr() }
			if !done && h.Number() == 2 && slices.ContainsFunc(promises, own) {
				done = true
				w.Net().Partition(h, 1)
				w.At(w.Now()+time.Minute, func() { w.Net().Partition(h, 0) })
			}
		}
	}}
}

// scene returns the scenario of a mutant, the standard fault scenario for one that has none.
func (m mutant) scene(t *testing.T) sim.Scenario {
	t.Helper()
	if m.scenario == "" {
		return sim.Swarm(standard(t), m.seed)
	}
	dir := "testdata/mutants/"
	if _, err := os.Stat(dir + m.scenario + ".yaml"); err != nil {
		dir = "shipped:"
	}
	s, err := sim.ReadScenario(dir + m.scenario + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	s.Seed, s.IDs = m.seed, sim.IDsRandom // choosing IDs would take longer than most runs
	return s
}

// search explores the drill of a mutant at both grains.
func (m mutant) search(t *testing.T) error {
	for _, d := range grains(t, m.drill) {
		if out := explore(t, d, sim.ExploreOptions{Departures: 2}); out.Found != nil {
			t.Logf("%d schedules, then\n%s%v", out.Schedules, out.Found, out.Err)
			return out.Err
		}
	}
	return nil
}

// The table leaves no safeguard out.
func TestMutantsAreComplete(t *testing.T) {
	have := map[string]bool{"reach " + lateSteps.reach: true}
	for _, m := range mutants {
		have["ring "+m.ring], have["node "+m.node], have["sender "+m.sender] = true, true, true
		have["reach "+m.reach] = true
	}
	for _, name := range ring.Mutants() {
		if !have["ring "+name] {
			t.Errorf("ring: %s is in no row", name)
		}
	}
	for _, name := range retry.Mutants() {
		if !have["sender "+name] {
			t.Errorf("retry: %s is in no row", name)
		}
	}
	for _, name := range reach.Mutants() {
		if !have["reach "+name] {
			t.Errorf("reach: %s is in no row", name)
		}
	}
	for _, name := range node.Mutants() {
		if !have["node "+name] {
			t.Errorf("node: %s is in no row", name)
		}
	}
}

// TestFindSeeds looks for seeds for the table: in the swarm of the standard fault scenario, or in one of
// testdata/mutants. Without a safeguard, it looks for what the shipped code does wrong there.
func TestFindSeeds(t *testing.T) {
	count, err := strconv.ParseUint(os.Getenv("CHORD_MUTANT_SEEDS"), 10, 64)
	if err != nil {
		t.Skip("looks for what a seed finds: set CHORD_MUTANT_SEEDS to how many to try, CHORD_MUTANT to the safeguard of node, and CHORD_MUTANT_SCENARIO")
	}
	m := mutant{node: os.Getenv("CHORD_MUTANT"), scenario: os.Getenv("CHORD_MUTANT_SCENARIO")}
	m.take(t)
	for seed := range count {
		m.seed = seed + 1
		s := m.scene(t)
		if _, err := sim.Run(t.Context(), s, sim.Observer{}); err != nil {
			t.Fatalf("%s\n%v", s.Header(), err)
		}
		t.Logf("seed %d: nothing", s.Seed)
	}
}
