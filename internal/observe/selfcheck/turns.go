package selfcheck

import (
	"cmp"
	"context"
	"slices"
	"time"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// A read is provably stale only if its server had heard of a checker's turn that followed the newer write. Even a
// server that has been idle for hours therefore needs recent turns. If it asked the checkers, each of them would be
// called by all servers. Instead, the server that reports a note remembers the turn in the response, and the turns
// spread from neighbor to neighbor in O(log N) rounds.
//
// A turn that arrives indirectly proves as much as one from the checker: a chain of messages leads from the checker's
// turn to every operation that begins afterward.

// askEvery is the number of tellings between two requests for a neighbor's turns.
const askEvery = 2

// recordTurn remembers the turn at which a checker has received real notes.
func (l *lot) recordTurn(addr string, sent *chordv1.Lot, response *chordv1.TellResponse) {
	isReal := func(n *chordv1.AnswerNote) bool { return !n.GetDrill() }
	if response.GetChecker() != 0 && slices.ContainsFunc(sent.GetNotes(), isReal) {
		l.latest = &chordv1.LotTurn{
			Lot: sent.GetNumber(), Addr: addr, Checker: response.GetChecker(), Turn: response.GetTurn(),
			AtMs: max(time.Now().UnixMilli(), l.latest.GetAtMs()+1), // it must win although the other's clock was ahead

			Unexplained: response.GetUnexplained(),
		}
	}
}

// compareTurns orders turns by age. A wrong order can hide a violation, but cannot cause a false alarm.
func compareTurns(a, b *chordv1.LotTurn) int {
	return cmp.Or(cmp.Compare(a.GetAtMs(), b.GetAtMs()), cmp.Compare(a.GetChecker(), b.GetChecker()), cmp.Compare(a.GetTurn(), b.GetTurn()))
}

// turns returns the latest known turn of each lot, and a hash of them that is not 0.
func (t *Teller) turns() (all []*chordv1.LotTurn, hash uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.lots {
		if latest := t.lots[i].latest; latest != nil {
			all = append(all, latest)
			hash += (latest.GetChecker() + 2*uint64(i)) * (latest.GetTurn() + uint64(latest.GetAtMs()))
		}
	}
	return all, max(hash, 1)
}

// turnsFor returns TellResponse.turns.
func (t *Teller) turnsFor(m *chordv1.TellRequest) []*chordv1.LotTurn {
	if m.GetKnownTurns() == 0 {
		return nil
	}
	all, hash := t.turns()
	if hash == m.GetKnownTurns() {
		return nil
	}
	slices.SortFunc(all, compareTurns) // a checker that has restarted can appear with both numbers
	return all
}

// askNeighbor learns the turns that one neighbor knows. Successive rounds ask the neighbors in rotation.
func (t *Teller) askNeighbor(ctx context.Context, round int) {
	neighbors := t.o.Neighbors()
	if len(neighbors) == 0 {
		return
	}
	_, known := t.turns()
	request := &chordv1.TellRequest{Process: t.number, Addr: t.o.Addr, Version: t.o.Version, KnownTurns: known}
	response, _ := t.o.Send(ctx, neighbors[round%len(neighbors)], request) // if it fails, another neighbor has the turns too
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, turn := range response.GetTurns() {
		if turn.GetLot() < numbers && compareTurns(turn, t.lots[turn.GetLot()].latest) > 0 {
			l := &t.lots[turn.GetLot()]
			l.latest = turn
			t.hear(turn.GetAddr(), turn.GetChecker(), turn.GetTurn())
			if slices.Contains(turn.GetUnexplained(), t.o.Origin) {
				l.usedUntil = max(l.usedUntil, t.ticks+usedFor)
			}
		}
	}
}
