package serve

import (
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The workloads of the model. Each operation starts when the previous one has committed its journal, or has ended.
var (
	overlapping = []operation{
		{writingJournal, [2]effect{puts, puts}},
		{writingJournal, [2]effect{keeps, puts}},
		{writingSingle, [2]effect{deletes, keeps}},
	}
	deleting = []operation{
		{writingJournal, [2]effect{puts, puts}},
		{writingSingle, [2]effect{deletes, keeps}},
	}
	recreating = []operation{
		{writingJournal, [2]effect{deletes, puts}},
		{writingJournal, [2]effect{puts, keeps}},
		{writingJournal, [2]effect{deletes, deletes}},
	}
	staging = []operation{
		{announcing, [2]effect{puts, puts}},
		{writingSingle, [2]effect{deletes, keeps}},
	}
	mixed = []operation{
		{writingJournal, [2]effect{puts, puts}},
		{announcing, [2]effect{deletes, puts}},
	}
)

// search visits the states of a model in breadth-first order, until it finds a violation that want accepts. It returns
// the number of states, and the shortest path to that violation or "".
func (m *model) search(want func(violation) bool) (states int, path string) {
	type visit struct {
		state
		parent int
		by     action
	}
	visits := []visit{{state: m.start()}}
	seen := map[state]bool{m.start(): true}
	for at := 0; at < len(visits); at++ {
		s := visits[at].state
		if s.broken == "" {
			m.steps(&s, func(a action, n state) {
				if n = n.canonical(); !seen[n] {
					seen[n] = true
					visits = append(visits, visit{n, at, a})
				}
			})
		} else if want(s.broken) {
			lines := []string{string(s.broken)}
			for v := &visits[at]; v != &visits[0]; v = &visits[v.parent] {
				lines = append(lines, v.by.describe(&v.state))
			}
			slices.Reverse(lines)
			return len(visits), strings.Join(lines, "\n")
		}
	}
	return len(visits), ""
}

// canonical sorts the two replicas other than the owner, because their order makes no difference.
func (s state) canonical() state {
	if !s.outdated && slices.Compare(s.stores[1][:], s.stores[2][:]) < 0 {
		s.stores[1], s.stores[2] = s.stores[2], s.stores[1]
	}
	return s
}

// With all of its rules, the protocol breaks no invariant.
func TestModel(t *testing.T) {
	if raced.Enabled {
		t.Skip("the model has no concurrency")
	}
	for _, c := range []struct {
		name        string
		operations  []operation
		quick, full uint8 // the number of failures
	}{
		{"overlapping", overlapping, 1, 2},
		{"deleting", deleting, 2, 4},
		{"recreating", recreating, 0, 1},
		{"staging", staging, 1, 2},
		{"mixed", mixed, 0, 1},
	} {
		failures := testtier.Pick(c.quick, c.full)
		states, path := newModel(failures, "", c.operations).search(func(violation) bool { return true })
		t.Logf("%s, with up to %d failures: %d states", c.name, failures, states)
		if path != "" {
			t.Errorf("%s:\n%s", c.name, path)
		}
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestModelNeedsEveryRule(t *testing.T) {
	for _, c := range []struct {
		without    rule
		operations []operation
		failures   uint8
		want       violation
	}{
		{ruleQuorum, deleting, 1, writeLost},
		{ruleOwnStore, deleting, 0, writeLost},
		{ruleResign, deleting, 1, keyReturned},
		{ruleWriteBack, deleting, 2, notAtomic},
		{ruleJournal, deleting, 1, notAtomic},
		{ruleRecover, deleting, 1, notAtomic},
		{ruleOverlapReads, overlapping, 0, notAtomic},
		{ruleOverlapKeeps, overlapping, 1, notAtomic},
		{ruleNoBypass, deleting, 1, keyReturned},
		{rulePurge, deleting, 0, keyReturned},
		{ruleAnnounce, staging, 1, segmentLeft},
		{ruleSegmentsFirst, staging, 1, segmentMissing},
		{ruleStagedCommit, staging, 1, notAtomic},
		{ruleRetire, staging, 1, segmentMissing},
	} {
		states, path := newModel(c.failures, c.without, c.operations).search(func(v violation) bool { return v == c.want })
		if path == "" {
			t.Errorf("without the rule that %s, none of %d states shows that %s", c.without, states, c.want)
		}
		t.Logf("without the rule that %s:\n%s", c.without, path)
	}
}
