package sim_test

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// step is an operation on one key in a history: what was asked, and what came of it. A value stands for what a key has:
// the number of the operation that put it there, or that of a counter; none for no value.
type step struct {
	kind    string
	value   int64 // of a put or cas
	expects int64 // of a cas
	known   bool  // what came of it is known
	refused bool  // a cas whose condition did not hold
	result  int64 // of a get, or of an incr
	nth     int64 // of the operations of unknown outcome that are all the same, by when they began; -1: in any order

	found   node.Version // of what a cas that was done expected
	version node.Version // that it has given or read; of a cas that is refused or of unknown outcome, of what it expects
}

const (
	none   int64 = -1
	unseen int64 = -2 // all values that nobody has read are one
)

// end is when a history ends: what has not taken effect by then never will.
const end = "end"

// keyState is what a key has.
type keyState struct {
	value int64
	same  [2]int64 // operations of unknown outcome that have taken effect: increments or deletes, and puts of unseen values
	ended bool
}

// key is the sequential specification of one key, a register with conditional writes or a counter. An operation of
// unknown outcome takes effect at any time before the end, or not at all.
var key = porcupine.Model{
	Init: func() any { return keyState{value: none} },
	Step: func(state, input, _ any) (bool, any) {
		now, s := state.(keyState), input.(step)
		if now.ended {
			return true, now
		}
		next := now
		inTurn := func(of int) bool {
			if s.known || s.nth < 0 {
				return true
			}
			next.same[of]++
			return s.nth == now.same[of]
		}
		switch s.kind {
		case end:
			next.ended = true
		case sim.OpGet:
			return s.result == now.value, now
		case sim.OpPut:
			next.value = s.value
			return inTurn(1), next
		case sim.OpDelete:
			next.value = none
			return inTurn(0), next
		case sim.OpCas:
			meets := now.value == s.expects
			if s.refused {
				return !meets, now
			}
			next.value = s.value
			return meets, next
		case sim.OpIncr:
			next.value = max(now.value, 0) + 1
			return inTurn(0) && (!s.known || s.result == next.value), next
		}
		return true, next
	},
	DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
}

// check reports whether a history is linearizable. It tries the order of the versions first, and searches for another
// order only if that one fails.
func check(history []porcupine.Operation) porcupine.CheckResult {
	if inOrder(history) {
		return porcupine.Ok
	}
	return checkAsItIs(simpler(history))
}

func checkAsItIs(history []porcupine.Operation) porcupine.CheckResult {
	history = append(history, porcupine.Operation{Input: step{kind: end}, Call: math.MaxInt64 - 1, Return: math.MaxInt64 - 1})
	return porcupine.CheckOperationsTimeout(key, history, 0) // no timeout, so that load cannot change the result
}

// simpler returns a history that is linearizable if and only if the given one is, and has few ways to be looked at
// although many of its operations are of unknown outcome:
//   - a write whose value somebody has found took effect before that one ended;
//   - values that nobody has read are all the same, and such a write counts only for those whose condition was refused;
//   - of operations that do the same, those that began first take effect first.
func simpler(history []porcupine.Operation) []porcupine.Operation {
	read := make(map[int64]int64) // by value: when the first read of it ended
	refused := int64(0)
	for _, o := range history {
		s, ended := o.Input.(step), o.Return
		value := s.result
		switch s.kind {
		case sim.OpCas: // which finds what it expects, unless it is refused
			value = s.expects
			if s.refused {
				refused, ended = max(refused, o.Return), math.MaxInt64
			}
		case sim.OpGet:
		default:
			continue
		}
		if first, ok := read[value]; !ok || ended < first {
			read[value] = ended
		}
	}
	history = slices.Clone(history)
	slices.SortStableFunc(history, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	kept := history[:0]
	var same [2]int64
	number := func(s *step, of int) {
		if !s.known {
			s.nth = same[of]
			same[of]++
		}
	}
	for _, o := range history {
		s := o.Input.(step)
		switch s.kind {
		case sim.OpIncr, sim.OpDelete:
			number(&s, 0)
		case sim.OpPut, sim.OpCas:
			if s.refused {
				break
			}
			ended, seen := read[s.value]
			switch {
			case seen && ended >= o.Call:
				o.Return = min(o.Return, ended)
			case seen: // before it was written: no order makes that right
			case !s.known && o.Call > refused:
				continue
			default:
				if s.value = unseen; s.kind == sim.OpPut {
					number(&s, 1)
				}
			}
		}
		o.Input = s
		kept = append(kept, o)
	}
	return kept
}

// inOrder reports whether the operations of a history can have taken effect in the order of their versions. It believes
// no version: what it returns true for is an order in which each operation finds what it says, at a time between its
// begin and its end.
func inOrder(history []porcupine.Operation) bool {
	versions := make(map[int64]node.Version) // of values
	for _, o := range history {
		switch s := o.Input.(step); {
		case s.kind == sim.OpGet:
			versions[s.result] = s.version
		case s.kind == sim.OpCas && (s.refused || !s.known):
			versions[s.expects] = s.version
		case s.kind == sim.OpCas && !s.found.IsZero():
			versions[s.expects] = s.found
		}
	}
	var order, refused, unknown []porcupine.Operation // of the last, those that leave no value of their own
	for _, o := range history {
		s := o.Input.(step)
		switch {
		case s.refused:
			refused = append(refused, o)
			continue
		case !s.known && (s.kind == sim.OpIncr || s.kind == sim.OpDelete):
			unknown = append(unknown, o)
			continue
		case !s.known:
			var seen bool
			if s.version, seen = versions[s.value]; !seen {
				continue // it may never have taken effect
			}
			o.Input = s
		}
		order = append(order, o)
	}
	slices.SortStableFunc(unknown, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	slices.SortStableFunc(order, func(a, b porcupine.Operation) int {
		s, t := a.Input.(step), b.Input.(step)
		reads := func(s step) int {
			if s.kind == sim.OpGet {
				return 1
			}
			return 0
		}
		return cmp.Or(cmp.Compare(s.version.Time, t.version.Time), cmp.Compare(s.version.Origin, t.version.Origin),
			cmp.Compare(reads(s), reads(t)), cmp.Compare(a.Call, b.Call))
	})

	// spans are what the key had, and from when to when, if everything takes effect as early as it can.
	type span struct{ value, from, to int64 }
	spans := []span{{value: none}}
	take := func(o porcupine.Operation) bool {
		now := &spans[len(spans)-1]
		ok, next := key.Step(keyState{value: now.value}, o.Input, nil)
		at := max(now.from, o.Call)
		now.to = at
		spans = append(spans, span{value: next.(keyState).value, from: at})
		return ok && at <= o.Return
	}
	for _, o := range order {
		s := o.Input.(step)
		// Bound: each time around one of unknown is used up.
		for len(unknown) > 0 {
			value := spans[len(spans)-1].value
			if ok, _ := key.Step(keyState{value: value}, s, nil); ok || !take(unknown[0]) {
				break
			}
			unknown = unknown[1:]
		}
		if !take(o) {
			return false
		}
	}
	spans[len(spans)-1].to = math.MaxInt64
	return !slices.ContainsFunc(refused, func(o porcupine.Operation) bool {
		return !slices.ContainsFunc(spans, func(at span) bool {
			return at.value != o.Input.(step).expects && at.from <= o.Return && o.Call <= at.to
		})
	})
}

// What makes histories simpler changes nothing about them: random ones, right and wrong, are judged as they are without
// it.
func TestSimplerHistories(t *testing.T) {
	judged, ordered := make(map[porcupine.CheckResult]int), 0
	for seed := range uint64(3000) {
		r := rand.New(rand.NewPCG(seed, 0))
		history := randomHistory(r, 3+r.IntN(8), seed%2 == 0)
		want := checkAsItIs(slices.Clone(history))
		if got := check(history); got != want {
			t.Fatalf("seed %d: got %s, want %s of\n%s", seed, got, want, describe(history))
		}
		judged[want]++
		if inOrder(history) {
			ordered++
		}
	}
	if judged[porcupine.Ok] < 300 || judged[porcupine.Illegal] < 300 || ordered < 300 {
		t.Errorf("got %v, %d by their versions: want many of each", judged, ordered)
	}
}

func describe(history []porcupine.Operation) (text string) {
	for _, o := range history {
		text += fmt.Sprintf("%d to %d: %+v\n", o.Call, o.Return, o.Input)
	}
	return text
}

// randomHistory returns operations that overlap, on a register or a counter that may forget a write, or keep one that
// it has refused.
func randomHistory(r *rand.Rand, n int, counter bool) (history []porcupine.Operation) {
	value, last := none, node.Version{}
	for i := range int64(n) {
		at := 10 * i // when it takes effect
		o := porcupine.Operation{ClientId: int(i), Call: max(0, at-r.Int64N(30)), Return: at + 1 + r.Int64N(30)}
		s := step{known: r.IntN(3) > 0, value: 100 + i, nth: -1, version: node.Version{Time: uint64(i) + 1}}
		switch r.IntN(5) {
		case 0, 1:
			s.kind, s.known, s.result, s.version = sim.OpGet, true, value, last
		case 2:
			s.kind = sim.OpDelete
		case 3:
			s.kind = sim.OpPut
		case 4:
			s.kind, s.expects = sim.OpCas, value
			if r.IntN(2) == 0 && len(history) > 0 { // it has read something older
				if was := history[r.IntN(len(history))].Input.(step); was.kind == sim.OpPut && !was.refused {
					s.expects = was.value
				}
			}
			if s.expects != value {
				s.refused, s.known = true, true
			}
		}
		if counter && s.kind != sim.OpGet {
			s.kind, s.refused, s.expects, s.result = sim.OpIncr, false, 0, max(value, 0)+1
		}
		if !s.known {
			o.Return = math.MaxInt64
		}
		if took := s.known || r.IntN(2) == 0; took && !s.refused && s.kind != sim.OpGet && r.IntN(4) > 0 {
			last = s.version
			switch s.kind {
			case sim.OpPut, sim.OpCas:
				value = s.value
			case sim.OpDelete:
				value = none
			case sim.OpIncr:
				value = s.result
			}
		}
		o.Input = s
		history = append(history, o)
	}
	return history
}
