package owner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// This file checks the rules for learners (feed.go, repair_replica.go and replica.Replica.Fill) on a model of one key.
// An owner and a second replica are in sync. The owner fills the third replica while a client writes. Any store may
// refuse a write, and the messages of the copy and the feed may be lost, reordered and duplicated.
//
// The owner may fail in any state, so each state is checked against the election of every majority. That covers the
// learner's own election and that of an interim owner, which differ from other elections only in when they run.
//
// The model has one ballot, and no purges or transactions. The simulator covers those, and the timing of handovers.

// learnerRule is a rule that the model can leave out.
type learnerRule string

const (
	learnerUncounted  learnerRule = "a learner counts toward no write quorum"
	learnerUntrusted  learnerRule = "Filled is set only after the copy"
	feedOpensFirst    learnerRule = "the feed opens before the copy reads the key"
	feedOnlyCommitted learnerRule = "the feed carries only successful writes"
	fillTakesNewer    learnerRule = "a newer record replaces a version that the sender has not named"
	fillKeepsNewer    learnerRule = "an older record replaces only the version that the sender has named"
	fillComparesAgain learnerRule = "a comparison follows the copy"
)

const (
	electionLosesWrite = "an election loses an acknowledged write"
	electionRevives    = "an election adopts a record that must never become visible"
	copyFallsBehind    = "the copy has left work that grows with the write rate"
	syncClaimedEarly   = "a replica is reported as in sync without the writes that it has rejected"
)

// Versions of the key. Zero means that a store has no record.
const (
	overwrittenVersion = 1 // replaced or deleted before the owner was elected
	electedVersion     = 2 // later versions belong to the client's writes
	leftoverVersion    = 4 // from a deposed owner, and never committed; the second write overtakes it
)

// The steps of a fill.
const (
	beforeList = iota
	beforeRead
	beforeResponse
	beforeSettle
	beforeComparison
	reportedInSync
)

const learnerStore = 2 // index in learnerState.stores; the owner's is 0

type learnerState struct {
	stores [3]uint8
	filled bool // the learner has become a replica

	version      uint8 // of the latest write
	writing      bool
	asked, acked [3]bool // the responses to that write
	acknowledged uint8   // the newest version that a client relies on
	forbidden    uint8   // bit set of the versions that no election may adopt

	step         uint8
	listed, read uint8 // the copy's message: the learner's version, and the owner's
	copySent     bool
	forwarded    uint8 // bit set of the versions that the feed has sent
	undelivered  uint8 // those that have not arrived, and perhaps never will
	owed         uint8 // the value of acknowledged when the learner became a replica
}

type learnerModel struct {
	without learnerRule
	writes  uint8
}

// fill is replica.Replica.Fill.
func (m learnerModel) fill(s *learnerState, version, replaces uint8) {
	stored := &s.stores[learnerStore]
	switch {
	case s.filled:
		*stored = max(*stored, version)
	case *stored == replaces, m.without == fillKeepsNewer:
		*stored = version
	case version > replaces && m.without != fillTakesNewer:
		*stored = max(*stored, version)
	}
}

// learnerStep offers a possible step, which changes a copy of the state.
type learnerStep func(name string, change func(s *learnerState))

func (m learnerModel) writeSteps(s learnerState, step learnerStep) {
	if !s.writing {
		versions := []uint8{electedVersion, 3, 5, 6, 7}
		if done := slices.Index(versions, s.version); done < int(m.writes) {
			step("a write begins", func(s *learnerState) { s.version, s.writing = versions[done+1], true })
		}
		return
	}
	acks := 0
	for i := range s.stores {
		if s.acked[i] {
			acks++
		}
		if s.asked[i] {
			continue
		}
		step("a store refuses the write", func(s *learnerState) { s.asked[i] = true })
		if i != learnerStore || s.filled || m.without == learnerUncounted {
			step("a store accepts the write", func(s *learnerState) {
				s.asked[i], s.acked[i], s.stores[i] = true, true, max(s.stores[i], s.version)
			})
		}
	}
	if slices.Contains(s.asked[:], false) {
		return
	}
	step("the write ends", func(s *learnerState) {
		succeeded := s.acked[0] && acks >= 2
		if succeeded {
			s.acknowledged = s.version
		} else if acks == 0 { // The client is told that the write was not applied.
			s.forbidden |= 1 << s.version
		}
		open := s.step < reportedInSync && (s.step >= beforeSettle || m.without != feedOpensFirst)
		if open && (succeeded || m.without == feedOnlyCommitted) {
			s.forwarded |= 1 << s.version
			s.undelivered |= 1 << s.version
		}
		s.writing, s.asked, s.acked = false, [3]bool{}, [3]bool{}
	})
}

func (m learnerModel) fillSteps(s learnerState, step learnerStep) {
	for v := range s.version + 1 {
		if s.forwarded&(1<<v) != 0 {
			step("a forwarded write arrives", func(s *learnerState) {
				m.fill(s, v, 0)
				s.undelivered &^= 1 << v
			})
		}
	}
	if s.copySent {
		step("the copy arrives", func(s *learnerState) {
			m.fill(s, s.read, s.listed)
			s.step = max(s.step, beforeSettle)
		})
	}
	if m.without == learnerUntrusted {
		step("the learner becomes a replica", func(s *learnerState) { s.filled = true })
	}
	if s.step == beforeResponse || s.step == beforeSettle { // after a timeout, or for another pass
		step("the copy starts again", func(s *learnerState) { s.step, s.listed, s.read, s.copySent = beforeList, 0, 0, false })
	}
	switch s.step {
	case beforeList:
		step("the owner lists the learner's version", func(s *learnerState) { s.listed, s.step = s.stores[learnerStore], beforeRead })
	case beforeRead:
		step("the owner sends its record", func(s *learnerState) { s.read, s.copySent, s.step = s.stores[0], true, beforeResponse })
	case beforeSettle:
		step("the learner becomes a replica", func(s *learnerState) { s.filled, s.owed, s.step = true, s.acknowledged, beforeComparison })
	case beforeComparison:
		step("the repair ends", func(s *learnerState) {
			if m.without != fillComparesAgain {
				newer := max(s.stores[0], s.stores[learnerStore])
				s.stores[0], s.stores[learnerStore] = newer, newer
			}
			s.step = reportedInSync
		})
	}
}

// violation returns the invariant that a state breaks, or "".
func (s learnerState) violation() string {
	for absent := range s.stores {
		var adopted uint8
		for i, v := range s.stores {
			if i != absent && (i != learnerStore || s.filled) {
				adopted = max(adopted, v)
			}
		}
		if adopted < s.acknowledged {
			return electionLosesWrite
		}
		if s.forbidden&(1<<adopted) != 0 {
			return electionRevives
		}
	}
	// A leftover hides the forwarded writes until the copy removes it, so that key is left to the last comparison.
	complete := s.step == beforeSettle && s.undelivered == 0 && s.listed != leftoverVersion
	switch {
	case complete && s.stores[learnerStore] < s.acknowledged:
		return copyFallsBehind
	case s.step == reportedInSync && s.stores[learnerStore] < s.owed:
		return syncClaimedEarly
	}
	return ""
}

// search visits all states in breadth-first order. It returns their number, and the shortest path to each violation.
func (m learnerModel) search() (states int, paths map[string]string) {
	type visit struct {
		learnerState
		parent int
		by     string
	}
	var visits []visit
	seen := make(map[learnerState]bool)
	for _, elected := range []uint8{0, electedVersion} {
		for _, own := range []uint8{0, overwrittenVersion, elected, leftoverVersion} {
			visits = append(visits, visit{learnerState{
				stores: [3]uint8{elected, elected, own}, version: electedVersion, acknowledged: elected,
				forbidden: 1<<overwrittenVersion | 1<<leftoverVersion,
			}, -1, "the learner promises the owner's ballot"})
		}
	}
	paths = make(map[string]string)
	for at := 0; at < len(visits); at++ {
		s := visits[at].learnerState
		if broken := s.violation(); broken != "" && paths[broken] == "" {
			var lines []string
			for i := at; i >= 0; i = visits[i].parent {
				lines = append(lines, fmt.Sprint(visits[i].stores, " ", visits[i].by))
			}
			slices.Reverse(lines)
			paths[broken] = strings.Join(lines, "\n")
		}
		step := func(name string, change func(*learnerState)) {
			next := s
			change(&next)
			if !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, at, name})
			}
		}
		m.writeSteps(s, step)
		m.fillSteps(s, step)
	}
	return len(visits), paths
}

// With all of its rules, a fill breaks no invariant.
func TestLearnerModel(t *testing.T) {
	states, paths := learnerModel{writes: testtier.Pick[uint8](2, 4)}.search()
	t.Logf("%d states", states)
	for broken, path := range paths {
		t.Errorf("%s:\n%s", broken, path)
	}
}

// A learner of an earlier release replaces only the version that the sender has named. That is slow, but safe.
func TestLearnerModelWithAnEarlierRelease(t *testing.T) {
	_, paths := learnerModel{fillTakesNewer, testtier.Pick[uint8](2, 3)}.search()
	delete(paths, copyFallsBehind)
	for broken, path := range paths {
		t.Errorf("%s:\n%s", broken, path)
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestLearnerModelNeedsEveryRule(t *testing.T) {
	for without, want := range map[learnerRule]string{
		learnerUncounted:  electionLosesWrite,
		learnerUntrusted:  electionRevives,
		feedOpensFirst:    copyFallsBehind,
		feedOnlyCommitted: electionRevives,
		fillTakesNewer:    copyFallsBehind,
		fillKeepsNewer:    copyFallsBehind,
		fillComparesAgain: syncClaimedEarly,
	} {
		states, paths := learnerModel{without, 1}.search()
		if paths[want] == "" {
			t.Errorf("without the rule that %s, none of %d states shows that %s", without, states, want)
		}
		t.Logf("without the rule that %s, %s:\n%s", without, want, paths[want])
	}
}
