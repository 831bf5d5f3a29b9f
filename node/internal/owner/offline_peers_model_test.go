package owner

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// This file models one key in a ring of four peers with Config.WorkOffline. As in drop_peers_model_test.go, any peers
// may meet and hold an election, whose result reaches any of them. If they lack a quorum, they force the election unless
// the real mayOutrankQuorum objects. The model has no other guard, and every peer remembers all others.
//
// Any peer may write offline at any time. An owner serves the key, and may then accept a write or a replay.

const (
	offlineSparesMajority dropRule = "peers do not give up on a majority of a set"
	offlineOneHalf        dropRule = "half of a set continues only with most of the peers"
	offlineOnlyPairs      dropRule = "only half of a settled set of two continues"
	offlineStaysApart     dropRule = "an offline write stays apart from the replica"
	offlineReplaysNewer   dropRule = "a replay replaces only an older version"
	offlineSurvivorsFirst dropRule = "the surviving replicas are the first to store a forced election"
	// This is an assumption about faults. Each half of a set can otherwise leave a result that the other never learns of.
	offlineOneInterrupted dropRule = "at most one forced election fails to reach all its voters"
)

const (
	offlinePeers                  = 4
	allOfflinePeers     serverSet = 1<<offlinePeers - 1
	outranksQuorum                = "they outrank a set that has its quorum"
	servesLowerVersion            = "the ring serves a lower version"
	losesOfflineVersion           = "the newest write is neither in the ring nor waiting"
)

type offlinePeer struct {
	forced, settled, filled uint8 // ballots; the first is the lineage of the second
	group, before           serverSet
	record, waiting         uint8 // versions
}

type offlineState struct {
	peers   [offlinePeers]offlinePeer
	ballots uint8
	written uint8     // the newest version that was acknowledged, by the ring or offline
	served  uint8     // the newest version that the ring has served
	serving serverSet // the replica set of the last owner

	interrupted bool // a forced election has reached only some of its voters
}

// offlineModel searches depth first, and returns the path to the first violation.
type offlineModel struct {
	elections, writes uint8
	without           dropRule
	tolerated         string // a violation that does not end the search
	seen              map[offlineState]bool
	objects           map[[3]serverSet]bool // caches ruleObjects
}

// mayForce reports whether voters without a quorum continue.
func (m offlineModel) mayForce(voters serverSet, newest offlinePeer) bool {
	silent := allOfflinePeers &^ voters
	silentMajority := silent.decides(newest.group) || newest.before != 0 && silent.decides(newest.before)
	if voters&(newest.group|newest.before) == 0 || voters.size() < 2 {
		return false
	}
	question := [3]serverSet{voters, newest.group, newest.before}
	if _, known := m.objects[question]; !known {
		m.objects[question] = ruleObjects(voters, newest)
	}
	switch pair := newest.group.size() == 2 && newest.before == 0; {
	case !m.objects[question]:
		return true
	case silentMajority:
		return m.without == offlineSparesMajority
	case pair:
		return m.without == offlineOneHalf
	}
	return m.without == offlineOnlyPairs && voters.decides(allOfflinePeers)
}

// ruleObjects calls mayOutrankQuorum.
func ruleObjects(voters serverSet, newest offlinePeer) bool {
	membersOf := func(set serverSet) (members []kv.Member) {
		for i := range offlinePeers {
			if set.has(i) {
				members = append(members, kv.Member{Process: ring.ID{byte(1 + i)}, Addr: fmt.Sprint(i)})
			}
		}
		return members
	}
	neighbors := &neighborhood{last: verdict{stayed: true, reachesMost: voters.decides(allOfflinePeers)}}
	config := &kv.Config{WorkOffline: true, Replicas: offlinePeers + 1}
	e := &Election{Node: &Node{owner: &Owner{Env: &env.Env{Config: config}, neighbors: neighbors}}}
	for _, member := range membersOf(voters) {
		e.Voters = append(e.Voters, &Voter{Member: member, Seen: []kv.Holding{}})
		if neighbors.last.reachesMost {
			neighbors.last.othersWithMost = append(neighbors.last.othersWithMost, member.Addr)
		}
	}
	return e.mayOutrankQuorum(&Span{newest: kv.Promise{Group: membersOf(newest.group), Before: membersOf(newest.before)}})
}

func (m offlineModel) search(s offlineState) (path string) {
	if m.seen[s] {
		return ""
	}
	m.seen[s] = true
	for voters := serverSet(1); voters <= allOfflinePeers; voters++ {
		if path := m.elect(s, voters); path != "" {
			return fmt.Sprintf("peers %04b meet\n%s", voters, path)
		}
	}
	for i := 0; i < offlinePeers && s.written < m.writes; i++ {
		next := s
		if next.written++; m.without == offlineStaysApart {
			next.peers[i].record = next.written
		} else {
			next.peers[i].waiting = next.written
		}
		if path := m.search(next); path != "" {
			return fmt.Sprintf("peer %d writes version %d offline\n%s", i, next.written, path)
		}
	}
	return ""
}

// survey returns the newest result that the voters know, and the voter with the newest records.
func (s *offlineState) survey(voters serverSet) (newest, source offlinePeer) {
	for i, p := range s.peers {
		order := cmp.Or(cmp.Compare(p.forced, newest.forced), cmp.Compare(p.settled, newest.settled))
		if voters.has(i) && (order > 0 || order == 0 && p.before == 0) {
			newest = p
		}
	}
	for i, p := range s.peers {
		if voters.has(i) && p.forced == newest.forced && cmp.Or(cmp.Compare(p.filled, source.filled), cmp.Compare(p.record, source.record)) > 0 {
			source = p
		}
	}
	return newest, source
}

func (m offlineModel) elect(s offlineState, voters serverSet) (path string) {
	newest, source := s.survey(voters)
	s.ballots++
	kept := offlinePeer{forced: newest.forced, settled: s.ballots, group: newest.group, before: newest.before, record: source.record}
	results := []offlinePeer{kept}
	switch quorum := voters.decides(newest.group) && voters.decides(newest.before); {
	case quorum && newest.before == 0 && voters != newest.group:
		results = append(results, kept)
		results[1].group, results[1].before = voters, newest.group
	case quorum:
	case !m.mayForce(voters, newest):
		return ""
	case (allOfflinePeers &^ voters).decides(s.serving) && m.tolerated != outranksQuorum:
		return outranksQuorum
	default:
		results[0].forced, results[0].group, results[0].before = s.ballots, voters, 0
	}
	if source.record < s.served {
		return servesLowerVersion
	}
	for _, result := range results {
		for reached := voters; reached != 0 && s.ballots <= m.elections; reached = (reached - 1) & voters {
			next, survivors := s, voters&(newest.group|newest.before)
			if result.forced == s.ballots && reached != voters {
				inOrder := reached&^survivors == 0 || survivors&^reached == 0
				if !inOrder && m.without != offlineSurvivorsFirst || s.interrupted && m.without != offlineOneInterrupted {
					continue
				}
				next.interrupted = true
			}
			if path := m.install(next, result, reached); path != "" {
				return fmt.Sprintf("the set %04b reaches %04b\n%s", result.group, reached, path)
			}
		}
	}
	return ""
}

// install stores a result on some peers. If they are enough, the owner serves, and may tell them that the change of the
// set is complete. A peer that was given up keeps its record for a replay.
func (m offlineModel) install(s offlineState, result offlinePeer, reached serverSet) (path string) {
	for i := range s.peers {
		p := &s.peers[i]
		if !reached.has(i) {
			continue
		}
		if p.forced < result.forced && result.forced != result.settled {
			p.waiting, p.filled = max(p.waiting, p.record), 0
		}
		p.forced, p.settled, p.group, p.before = result.forced, result.settled, result.group, result.before
		if result.group.has(i) {
			p.filled, p.record = result.settled, result.record
		}
	}
	if !reached.decides(result.group) || !reached.decides(result.before) {
		return m.search(s)
	}
	s.served, s.serving = result.record, result.group
	for _, concluded := range []serverSet{0, reached} {
		for i := range s.peers {
			if concluded.has(i) {
				s.peers[i].before = 0
			}
		}
		if path := m.serve(s, reached); path != "" {
			return path
		}
	}
	return ""
}

// serve lets the owner commit nothing, a new write, or the replay of a peer that it reaches.
func (m offlineModel) serve(s offlineState, reached serverSet) (path string) {
	newest := s.served
	for _, p := range s.peers {
		newest = max(newest, p.waiting)
	}
	if newest < s.written && m.tolerated == "" {
		return losesOfflineVersion
	}
	commit := func(next offlineState, version uint8) string {
		if version < next.served {
			return servesLowerVersion
		}
		next.served, next.written = version, max(next.written, version)
		for i := range next.peers {
			if (reached & next.serving).has(i) {
				next.peers[i].record = version
			}
		}
		return m.search(next)
	}
	if s.written < m.writes {
		if path := commit(s, s.written+1); path != "" {
			return fmt.Sprintf("the owner writes version %d\n%s", s.written+1, path)
		}
	}
	for i, p := range s.peers {
		if p.waiting == 0 || !reached.has(i) {
			continue
		}
		next, version := s, p.waiting
		if next.peers[i].waiting = 0; m.without != offlineReplaysNewer {
			version = max(version, s.served)
		}
		if path := commit(next, version); path != "" {
			return fmt.Sprintf("peer %d replays version %d\n%s", i, p.waiting, path)
		}
	}
	return m.search(s)
}

// searchOffline allows the given number of elections, and then lets any peers meet once more. The ring starts with
// any number of its peers as replicas.
func searchOffline(elections uint8, without dropRule, tolerated string) (states int, path string) {
	m := offlineModel{elections: 1 + elections, writes: 2, without: without, tolerated: tolerated, seen: map[offlineState]bool{}, objects: map[[3]serverSet]bool{}}
	for group := serverSet(1); group <= allOfflinePeers && path == ""; group = group<<1 | 1 {
		start := offlineState{ballots: 1, serving: group}
		for i := range start.peers {
			if start.peers[i] = (offlinePeer{settled: 1, group: group}); group.has(i) {
				start.peers[i].filled = 1
			}
		}
		if path = m.search(start); path != "" {
			path = fmt.Sprintf("the set is %04b\n%s", group, path)
		}
	}
	return len(m.seen), path
}

// In a small ring, no election outranks a set that has its quorum, the version never falls, and no write is lost.
func TestOfflineModel(t *testing.T) {
	if raced.Enabled {
		t.Skip("the model has no concurrency")
	}
	elections := testtier.Pick[uint8](2, 3)
	states, path := searchOffline(elections, "", "")
	t.Logf("%d states with up to %d elections", states, elections)
	if path != "" {
		t.Error(path)
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestOfflineModelNeedsEveryRule(t *testing.T) {
	for _, c := range []struct {
		rule            dropRule
		tolerated, want string
	}{
		{offlineSparesMajority, "", outranksQuorum},
		{offlineSparesMajority, outranksQuorum, servesLowerVersion},
		{offlineOneHalf, "", outranksQuorum},
		{offlineOneHalf, outranksQuorum, servesLowerVersion},
		{offlineSurvivorsFirst, outranksQuorum, servesLowerVersion},
		{offlineOneInterrupted, outranksQuorum, servesLowerVersion},
		{offlineOnlyPairs, outranksQuorum, servesLowerVersion},
		{offlineStaysApart, "", losesOfflineVersion},
		{offlineReplaysNewer, "", servesLowerVersion},
	} {
		states, path := searchOffline(3, c.rule, c.tolerated)
		if !strings.HasSuffix(path, c.want) {
			t.Errorf("without the rule that %s, %d states do not show that %s", c.rule, states, c.want)
		}
		t.Logf("without the rule that %s:\n%s", c.rule, path)
	}
}
