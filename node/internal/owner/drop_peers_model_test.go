package owner

import (
	"fmt"
	"math/bits"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// This file extends the model of drop_model_test.go to five peers, whose set may shrink below a majority of them. With
// three servers, that model already covers every drop down to two. Here, any peers may meet and hold an election, which
// keeps the set or changes it to the voters. Its result reaches any of them. Every owner acknowledges a write at once,
// so a peer has all writes if the last owner, or a later candidate, has filled it.

const (
	shrinkIsElected    dropRule = "a majority of the old set votes for a drop"
	shrinkIsTold       dropRule = "a majority of the old set stores the new one"
	shrinkNeedsBoth    dropRule = "an unfinished change needs a majority of both sets"
	shrinkIsRemembered dropRule = "a dropped peer remembers the last set that it has stored"
	// This is why docs/peer-to-peer.md counts the failures within the current replica set.
	shrinkIsUnforced dropRule = "three of the five peers do not force an election"
)

const allPeers serverSet = 0b11111

type shrinkPeer struct {
	settled, filled uint8
	group, before   serverSet
}

type shrinkState struct {
	peers        [5]shrinkPeer
	ballots, won uint8 // the ballots of the last election, and of the last owner
}

// shrinkModel searches depth first, and returns the path to the first violation.
type shrinkModel struct {
	elections uint8
	without   dropRule
	seen      map[shrinkState]bool
}

func (m shrinkModel) search(s shrinkState) (path string) {
	if m.seen[s] {
		return ""
	}
	m.seen[s] = true
	for voters := serverSet(1); voters <= allPeers; voters++ {
		if s.ballots == 1 && voters&(voters+1) != 0 { // The peers are still alike, so only the number of voters matters.
			continue
		}
		if path := m.elect(s, voters); path != "" {
			return fmt.Sprintf("peers %05b meet\n%s", voters, path)
		}
	}
	return ""
}

func (m shrinkModel) elect(s shrinkState, voters serverSet) (path string) {
	var newest shrinkPeer
	var filled uint8
	for i, p := range s.peers {
		if !voters.has(i) {
			continue
		}
		if p.settled > newest.settled || p.settled == newest.settled && p.before == 0 {
			newest = p
		}
		filled = max(filled, p.filled)
	}
	quorum := voters.decides(newest.group) && (voters.decides(newest.before) || m.without == shrinkNeedsBoth)
	switch {
	case m.without == shrinkIsElected && voters&newest.group != 0:
	case m.without == shrinkIsUnforced && voters.decides(allPeers):
	case !quorum:
		return ""
	}
	switch {
	case filled < s.won:
		return "they lack an acknowledged write"
	case voters.size() < 2 && m.without == "":
		return "a single disk is a quorum"
	case s.ballots == m.elections:
		return ""
	}
	results := []shrinkPeer{{group: newest.group, before: newest.before}}
	if newest.before == 0 && voters != newest.group {
		results = append(results, shrinkPeer{group: voters, before: newest.group})
	}
	for _, result := range results {
		for reached := voters; reached != 0; reached = (reached - 1) & voters {
			if path := m.install(s, result, reached); path != "" {
				return fmt.Sprintf("the set %05b reaches %05b\n%s", result.group, reached, path)
			}
		}
	}
	return ""
}

// install stores a result on some peers. If they are enough, the owner serves, and may tell one of them, or all, that
// the change is complete.
func (m shrinkModel) install(s shrinkState, result shrinkPeer, reached serverSet) (path string) {
	s.ballots++
	for i := range s.peers {
		p := &s.peers[i]
		switch {
		case reached.has(i):
			p.settled, p.group, p.before = s.ballots, result.group, result.before
			if result.group.has(i) {
				p.filled = s.ballots
			}
		case !result.group.has(i) && m.without == shrinkIsRemembered:
			p.settled, p.group, p.before = 1, allPeers, 0
		}
	}
	told := reached.decides(result.before) || m.without == shrinkIsTold
	if !reached.decides(result.group) || !told {
		return m.search(s)
	}
	s.won = s.ballots
	for _, concluded := range []serverSet{0, 1 << bits.TrailingZeros8(uint8(reached)), reached} {
		for i := range s.peers {
			if concluded.has(i) {
				s.peers[i].before = 0
			}
		}
		if path := m.search(s); path != "" {
			return path
		}
	}
	return ""
}

// searchShrinking allows the given number of elections, and then lets any peers meet once more.
func searchShrinking(elections uint8, without dropRule) (states int, path string) {
	m := shrinkModel{elections: 1 + elections, without: without, seen: map[shrinkState]bool{}}
	start := shrinkState{ballots: 1, won: 1}
	for i := range start.peers {
		start.peers[i] = shrinkPeer{settled: 1, filled: 1, group: allPeers}
	}
	path = m.search(start)
	return len(m.seen), path
}

// Without a forced election, peers lose no write however their set shrinks, and whichever of them meet.
func TestShrinkModel(t *testing.T) {
	if raced.Enabled {
		t.Skip("the model has no concurrency")
	}
	elections := testtier.Pick[uint8](2, 3)
	states, path := searchShrinking(elections, "")
	t.Logf("%d states with up to %d elections", states, elections)
	if path != "" {
		t.Error(path)
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestShrinkModelNeedsEveryRule(t *testing.T) {
	for _, rule := range []dropRule{shrinkIsElected, shrinkIsTold, shrinkNeedsBoth, shrinkIsRemembered, shrinkIsUnforced} {
		states, path := searchShrinking(3, rule)
		if path == "" {
			t.Errorf("without the rule that %s, none of %d states breaks an invariant", rule, states)
		}
		t.Logf("without the rule that %s:\n%s", rule, path)
	}
}
