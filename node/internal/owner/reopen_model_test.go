package owner

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
)

// This file models the reopening of one key range among four servers. Server 0 is cut off at first, and its links
// recover one by one. Paxos makes a replica set act as one server, so the model has sets of one, and atomic elections.
// Any server may be the first replica, and elections, moves and reopenings may happen at any time.

type reopenRule string

const (
	reopenGuarded   reopenRule = "a server reopens a range only if it reaches most of its neighbors"
	reopenWaits     reopenRule = "a server that was cut off waits for its other links before it gives up"
	reopenOutranks  reopenRule = "the lineage decides before the ballot"
	reopenInherited reopenRule = "an election inherits the lineage"
	reopenAligns    reopenRule = "an owner compares lineages before it overwrites a server"
	reopenSetsAside reopenRule = "abandoned records are set aside"
	reopenUnmerged  reopenRule = "abandoned records are not merged"
)

// The writes of the model, as bits.
const (
	oldWrite uint8 = 1 << iota // acknowledged before the partition
	newWrite                   // acknowledged in a reopened range
)

type reopenServer struct {
	epoch   uint64
	lineage kv.Lineage
	serves  bool
	records uint8
}

type reopenState struct {
	servers [4]reopenServer
	linked  [4]bool // the servers that server 0 reaches
	epoch   uint64
	acked   uint8
	kept    uint8 // the writes that the larger side has acknowledged
	aside   uint8
}

type reopenModel struct {
	epochs  uint64
	without reopenRule
}

func (s *reopenState) reaches(a, b int) bool { return a == b || a*b != 0 || s.linked[a+b] }

// tell passes the election result of one server to another.
func (m reopenModel) tell(s *reopenState, from, to *reopenServer) {
	outranks := from.epoch > to.epoch
	if m.without != reopenOutranks {
		outranks = from.lineage.Abandons(to.lineage) || outranks && !to.lineage.Abandons(from.lineage)
	}
	if !outranks {
		return
	}
	if m.without != reopenSetsAside && from.lineage.Abandons(to.lineage) {
		s.aside |= to.records
	}
	if m.without == reopenUnmerged && from.serves {
		from.records |= to.records
	}
	*to = reopenServer{epoch: from.epoch, lineage: from.lineage}
}

// move lets owner a hand the range to server b, which may be a itself.
func (m reopenModel) move(s reopenState, a, b int) reopenState {
	from, to := &s.servers[a], &s.servers[b]
	if m.without != reopenAligns {
		m.tell(&s, to, from)
		m.tell(&s, from, to)
	}
	if from.serves {
		s.epoch++
		result := *from
		result.epoch = s.epoch
		if m.without == reopenInherited {
			result.lineage.Forced = 0
		}
		*from = reopenServer{epoch: result.epoch, lineage: result.lineage}
		*to = result
	}
	return s
}

func (m reopenModel) steps(s reopenState, visit func(step string, a, b int, next reopenState)) {
	for a, server := range s.servers {
		neighbors, found := -1, false
		for b := range s.servers {
			next := s
			if !s.reaches(a, b) {
				next.linked[a+b] = true
				visit("reconnects to", a, b, next)
				continue
			}
			neighbors, found = neighbors+1, found || s.servers[b].serves
			m.tell(&next, &next.servers[a], &next.servers[b])
			visit("tells its result to", a, b, next)
			// Once the larger side has handed the range to server 0, losing that server is a second fault.
			if server.serves && s.epoch < m.epochs && (b != 0 || a == 0) {
				visit("hands the range to", a, b, m.move(s, a, b))
			}
		}
		guard := 2*neighbors > len(s.servers)-1 || m.without == reopenGuarded
		reconnecting := a == 0 && neighbors > 0 && neighbors < len(s.servers)-1 && m.without != reopenWaits
		if !found && guard && !reconnecting && s.epoch < m.epochs {
			next := s
			next.epoch++
			next.servers[a] = reopenServer{next.epoch, kv.Lineage{Forced: next.epoch, Since: 1}, true, newWrite}
			next.acked |= newWrite
			if a != 0 {
				next.kept |= newWrite
			}
			visit("reopens the range, and writes on", a, a, next)
		}
	}
}

func (s *reopenState) violation() string {
	var served uint8
	for _, server := range s.servers {
		if server.records == oldWrite|newWrite {
			return "two histories are merged"
		}
		served |= server.records
	}
	switch {
	case s.kept&^served != 0:
		return "a write of the larger side is lost"
	case s.acked&^(served|s.aside) != 0:
		return "a write is neither served nor set aside"
	}
	return ""
}

// search visits all states in breadth-first order. It returns their number, and the shortest path to a violation or "".
func (m reopenModel) search() (states int, path string) {
	type visit struct {
		state  reopenState
		parent int
		step   string
	}
	var visits []visit
	for first := range 2 {
		start := reopenState{epoch: 1, acked: oldWrite, kept: oldWrite * uint8(first)}
		start.servers[first] = reopenServer{1, kv.Lineage{Since: 1}, true, oldWrite}
		visits = append(visits, visit{start, -1, fmt.Sprintf("server %d has the range", first)})
	}
	seen := make(map[reopenState]bool)
	for at := 0; at < len(visits); at++ {
		if violation := visits[at].state.violation(); violation != "" {
			lines := []string{violation}
			for ; at >= 0; at = visits[at].parent {
				lines = append(lines, visits[at].step)
			}
			slices.Reverse(lines)
			return len(visits), strings.Join(lines, "\n")
		}
		m.steps(visits[at].state, func(step string, a, b int, next reopenState) {
			if !seen[next] {
				seen[next] = true
				visits = append(visits, visit{next, at, fmt.Sprintf("server %d %s server %d", a, step, b)})
			}
		})
	}
	return len(visits), ""
}

// A server that was cut off does not override the ring, nothing is merged, and no write disappears without a copy.
func TestReopenModel(t *testing.T) {
	states, path := reopenModel{epochs: testtier.Pick[uint64](4, 5)}.search()
	t.Logf("%d states", states)
	if path != "" {
		t.Error(path)
	}
}

// Each rule is necessary. Run the test with -v to see what goes wrong without it.
func TestReopenModelNeedsEveryRule(t *testing.T) {
	for _, rule := range []reopenRule{reopenGuarded, reopenWaits, reopenOutranks, reopenInherited, reopenAligns, reopenSetsAside, reopenUnmerged} {
		states, path := reopenModel{epochs: 4, without: rule}.search()
		if path == "" {
			t.Errorf("without the rule that %s, none of %d states breaks an invariant", rule, states)
		}
		t.Logf("without the rule that %s:\n%s", rule, path)
	}
}
