package owner

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// This file models drop.go for three servers and one key, which has a value and is then deleted. Any server may run an
// election at any time, with any voters, and may drop or add any replicas. The model thus covers every verdict about
// which server is down and which store is threatened. Phase 1 and the merge are one step. Everything else reaches one
// server at a time, or never.

// dropRule is a rule of the protocol or an assumption about faults, which the model can leave out.
type dropRule string

const (
	dropKeepsMajority dropRule = "a majority of the configured replicas remains"
	dropIsElected     dropRule = "a purge waits for a replica until an election has dropped it"
	dropIsRefilled    dropRule = "a returning replica's records are replaced"
	dropIsNotMerged   dropRule = "a candidate ignores the records of older ballots"
	dropPurgesElected dropRule = "a purge needs an election after the delete"
	// This is the assumption of docs/limits.md under which rollbacks and forced elections are safe.
	dropHasWitness dropRule = "after a rollback or in a forced election, a server responds that has not missed the purge"
)

// serverSet has one bit for each server.
type serverSet uint8

const allServers serverSet = 0b111

func (s serverSet) has(i int) bool { return s&(1<<i) != 0 }
func (s serverSet) size() int      { return bits.OnesCount8(uint8(s)) }

// decides reports whether s contains a majority of a set, or that set is empty.
func (s serverSet) decides(set serverSet) bool { return set == 0 || 2*(s&set).size() > set.size() }

// The records of the key, in the order in which a merge prefers them.
const (
	dropNoRecord = iota
	dropValue
	dropTombstone
)

type dropServer struct {
	// On disk.
	promised, settled, filled, record uint8
	group, before                     serverSet
	// In the memory of a candidate or an owner.
	leads     bool
	mayPurge  bool      // the election found the tombstone
	installed serverSet // have stored the election's result
	stored    serverSet // have acknowledged the tombstone
}

var dropSnapshot = dropServer{record: dropValue, group: allServers}

type dropState struct {
	servers  [3]dropServer
	ballots  uint8
	deleted  bool  // the delete has been acknowledged
	purged   bool  // a server has purged the tombstone
	purgedBy uint8 // the ballot of the first purge
	faulted  bool  // the one rollback or forced election has happened
}

// where returns the servers for which f is true.
func (s *dropState) where(f func(*dropServer) bool) (set serverSet) {
	for i := range s.servers {
		if f(&s.servers[i]) {
			set |= 1 << i
		}
	}
	return set
}

type dropModel struct {
	elections uint8
	without   dropRule
}

// dropStep describes a step for the path to a violation.
type dropStep struct {
	server int
	action string
	others serverSet
}

func (m dropModel) witnessed(s *dropState, quorum serverSet) bool {
	current := s.where(func(v *dropServer) bool { return v.filled >= s.purgedBy })
	return !s.faulted || quorum&current != 0 || m.without == dropHasWitness
}

// elect visits the outcomes of an election of candidate c, which is among the voters.
func (m dropModel) elect(s dropState, c int, voters serverSet, forced bool, visit func(dropStep, dropState)) {
	newest, source := s.servers[c], s.servers[c]
	s.faulted = s.faulted || forced
	s.ballots++
	for i, v := range s.servers {
		if !voters.has(i) {
			continue
		}
		if v.settled > newest.settled || (v.settled == newest.settled && v.before == 0) {
			newest = v
		}
		if v.filled == source.filled || m.without == dropIsNotMerged {
			source.record = max(source.record, v.record)
		} else if v.filled > source.filled {
			source = v
		}
		s.servers[i] = dropServer{
			promised: s.ballots, settled: v.settled, filled: v.filled, record: v.record, group: v.group, before: v.before,
		}
	}
	if !m.witnessed(&s, voters) {
		return
	}
	propose := func(action string, group, before serverSet) {
		next := s
		own := &next.servers[c]
		own.settled, own.group, own.before, own.record = s.ballots, group, before, source.record
		own.leads, own.mayPurge, own.installed = true, source.record == dropTombstone, 1<<c
		if group.has(c) {
			own.filled = s.ballots
		}
		visit(dropStep{c, action, group}, next)
	}
	switch {
	case forced:
		propose("forces the set", voters, 0)
	case !voters.decides(newest.group) || !voters.decides(newest.before):
	case newest.before != 0:
		propose("repeats the change to", newest.group, newest.before)
	default:
		for wish := range allServers + 1 {
			switch {
			case !wish.has(c):
			case wish == newest.group:
				propose("keeps the set", wish, 0)
			case wish.decides(allServers) || m.without == dropKeepsMajority:
				propose("changes the set to", wish, newest.group)
			}
		}
	}
}

// install returns the state after server i has received the result of c's election, and the records if it is a replica.
func (m dropModel) install(s dropState, c, i int) dropState {
	own, v := &s.servers[c], &s.servers[i]
	*v = dropServer{
		promised: own.promised, settled: own.settled, group: own.group, before: own.before, filled: v.filled, record: v.record,
	}
	if own.group.has(i) && v.filled != own.promised {
		v.filled = own.promised
		if own.record != dropNoRecord || m.without != dropIsRefilled {
			v.record = own.record
		}
	}
	own.installed |= 1 << i
	return s
}

// lead visits the steps of the candidate or owner c, and returns the invariant that it breaks, if any.
func (m dropModel) lead(s dropState, c int, visit func(dropStep, dropState)) (violation string) {
	own := s.servers[c]
	for i, v := range s.servers {
		if i != c && (own.group | own.before).has(i) && v.promised <= own.promised {
			visit(dropStep{c, "installs on", 1 << i}, m.install(s, c, i))
		}
	}
	if !own.installed.decides(own.group) || !own.installed.decides(own.before) {
		return ""
	}
	next := s
	next.servers[c].before = 0
	visit(dropStep{c, "concludes the change to", own.group}, next)
	if !own.group.has(c) {
		return ""
	}
	accept := own.group & s.where(func(v *dropServer) bool { return v.promised == own.promised && v.filled == own.promised })
	if s.deleted && own.record == dropValue && accept.decides(own.group) && m.witnessed(&s, accept) {
		return "the deleted key is back"
	}
	if own.stored.decides(own.group) && own.stored.size() < 2 && !s.faulted {
		return "an acknowledged write is on one disk"
	}
	confirmed := own.stored == own.group || (m.without == dropIsElected && own.stored.decides(own.group))
	for i, v := range s.servers {
		if !accept.has(i) {
			continue
		}
		if own.record == dropTombstone || (i == c && own.record == dropValue) {
			next = s
			next.servers[i].record = dropTombstone
			next.servers[c].stored |= 1 << i
			next.deleted = s.deleted || next.servers[c].stored.decides(own.group)
			visit(dropStep{c, "stores the tombstone on", 1 << i}, next)
		}
		elected := own.mayPurge || m.without == dropPurgesElected || m.without == dropIsElected
		if confirmed && elected {
			next = s
			next.servers[i].record = dropNoRecord
			if !s.purged {
				next.purged, next.purgedBy = true, own.promised
			}
			visit(dropStep{c, "purges on", 1 << i}, next)
		}
		next = s
		next.servers[c].record = max(own.record, v.record)
		visit(dropStep{c, "takes the newer record from", 1 << i}, next)
	}
	return ""
}

// steps visits the successors of a state, and returns the invariant that the state breaks, if any.
func (m dropModel) steps(s dropState, visit func(dropStep, dropState)) (violation string) {
	mayFault := s.purged && !s.faulted && m.without != dropIsElected // that rule is needed even without faults
	for c := range s.servers {
		for voters := range allServers + 1 {
			if !voters.has(c) || s.ballots == m.elections {
				continue
			}
			m.elect(s, c, voters, false, visit)
			if mayFault {
				m.elect(s, c, voters, true, visit)
			}
		}
		if mayFault {
			next := s
			next.servers[c], next.faulted = dropSnapshot, true
			visit(dropStep{c, "starts from its snapshot, with the set", allServers}, next)
		}
		if s.servers[c].leads && violation == "" {
			violation = m.lead(s, c, visit)
		}
	}
	return violation
}

// search visits all states in breadth-first order. It returns their number, and the shortest path to a violation or "".
func (m dropModel) search() (states int, path string) {
	type visit struct {
		state  dropState
		parent int
		by     dropStep
	}
	start := dropState{servers: [3]dropServer{dropSnapshot, dropSnapshot, dropSnapshot}}
	start.servers[0].leads, start.servers[0].installed = true, allServers
	visits, seen := []visit{{state: start}}, map[dropState]bool{start: true}
	for at := 0; at < len(visits); at++ {
		violation := m.steps(visits[at].state, func(by dropStep, next dropState) {
			if !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, at, by})
			}
		})
		if violation == "" {
			continue
		}
		lines := []string{violation}
		for ; at > 0; at = visits[at].parent {
			by := visits[at].by
			lines = append(lines, fmt.Sprintf("server %03b %s %03b", 1<<by.server, by.action, by.others))
		}
		slices.Reverse(lines)
		return len(visits), strings.Join(lines, "\n")
	}
	return len(visits), ""
}

// "A deleted key never reappears, no matter how long a server was down."
func TestDropModel(t *testing.T) {
	if raced.Enabled {
		t.Skip("the model has no concurrency")
	}
	m := dropModel{elections: testtier.Pick[uint8](2, 3)}
	states, path := m.search()
	t.Logf("%d states with up to %d elections", states, m.elections)
	if path != "" {
		t.Error(path)
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestDropModelNeedsEveryRule(t *testing.T) {
	for _, rule := range []dropRule{dropKeepsMajority, dropIsElected, dropIsRefilled, dropIsNotMerged, dropPurgesElected, dropHasWitness} {
		states, path := dropModel{elections: 2, without: rule}.search()
		if path == "" {
			t.Errorf("without the rule that %s, none of %d states breaks an invariant", rule, states)
		}
		t.Logf("without the rule that %s:\n%s", rule, path)
	}
}
