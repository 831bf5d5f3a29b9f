package proof

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/anishathalye/porcupine"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// register is what clients see, version and all. An operation is the note of what was Seen, Given or Built.
var register = porcupine.Model{
	Init: func() any { return Note{Gone: true} },
	Step: func(state, input, _ any) (bool, any) {
		now, n := state.(Note), input.(Note)
		finds := func(v Version) bool { return v == now.Version || v == Version{} && now.Gone }
		switch {
		case now.Kind == over || n.Kind == over:
			return true, Note{Kind: over}
		case n.Kind == Seen:
			return finds(n.Version) && (n.Value == 0 || n.Value == now.Value), now
		}
		return n.Version.compare(now.Version) > 0 && (n.Kind == Given || finds(n.Found)), Note{Version: n.Version, Gone: n.Gone, Value: n.Value}
	},
}

const over Kind = 9 // what has not taken effect by then never will

var mistakes = []string{"none", "stale read", "from nowhere", "version too low", "lost write", "decided on old state"}

// play returns operations on a register that makes a mistake now and then, and what is noted of them, in the order in
// which it is. Many overlap, and of some writes, also deletes if vague, the outcome is unknown.
func play(r *rand.Rand, n int, mistake string, vague bool) (history []porcupine.Operation, notes []Note) {
	past, last := []Note{{Gone: true}}, uint64(0)
	for i := range n {
		at := uint64(10 * (i + 10))
		begin, end := at-r.Uint64N(40), at+1+r.Uint64N(40)
		now, kind, wrong := past[len(past)-1], Kind(r.IntN(3)), ""
		if r.IntN(n) == 0 {
			wrong = mistake
		}
		if wrong == "stale read" && kind == Seen || wrong == "decided on old state" && kind == Built {
			now = past[r.IntN(len(past))]
		}
		if now.Gone && r.IntN(2) == 0 {
			now.Version = Version{} // the delete is forgotten
		}
		o := Note{Kind: kind, Version: now.Version, Value: now.Value, Gone: now.Gone}
		known := kind == Seen
		if known && wrong == "from nowhere" {
			o.Version, o.Value = Version{last + 1, 9}, 7
		}
		if !known {
			last += 2
			o = Note{Kind: kind, Version: Version{last, 1}, Value: uint64(i + 1), Gone: r.IntN(4) == 0, Request: uint64(i + 1)}
			if o.Gone {
				o.Value = 0
			}
			if wrong == "version too low" {
				o.Version = Version{r.Uint64N(last) | 1, uint64(10 + i)}
			}
			if kind == Built {
				o.Found = now.Version
			}
			known = r.IntN(5) > 0 || o.Gone && !vague
			if wrong != "lost write" && (known || r.IntN(2) == 0) {
				past = append(past, o)
			}
		}
		call := porcupine.Operation{ClientId: i, Input: o, Call: int64(begin), Return: math.MaxInt64}
		o.After, o.Before = 2*begin, 2*end+1
		if kind != Seen {
			notes = append(notes, o)
			o.Kind, o.After = Seen, 0
		}
		if known {
			call.Return, notes = int64(end), append(notes, o)
		}
		history = append(history, call)
	}
	slices.SortStableFunc(notes, func(a, b Note) int { return cmp.Compare(taken(a), taken(b)) })
	return append(history, porcupine.Operation{Input: Note{Kind: over}, Call: math.MaxInt64 - 1, Return: math.MaxInt64 - 1}), notes
}

// taken is when a note is: of a version that is given, before anybody can see it.
func taken(n Note) uint64 {
	if n.Kind == Seen {
		return n.Before
	}
	return n.After
}

func everything(Version) bool { return true }

// Looking at one order finds what a search through all orders finds, and nothing else. Only deletes of unknown outcome
// excuse an absence more often than they should. What is noted by turns of the processes is judged as what is noted by
// common ones is, where there is only one process.
func TestAgainstSearch(t *testing.T) {
	for _, vague := range testtier.Pick([]bool{true}, []bool{false, true}) {
		for _, mistake := range mistakes {
			right, missed, rules := 0, 0, map[Rule]int{}
			for seed := range uint64(1_000) {
				r := rand.New(rand.NewPCG(seed, 1))
				history, notes := play(r, 3+r.IntN(10), mistake, vague)
				own := slices.Clone(notes)
				for i := range own {
					n := &own[i]
					n.Begin, n.End, n.After, n.Before = n.After, n.Before, 0, 0
				}
				want, got, byOwn := porcupine.CheckOperations(register, history), Check(notes, everything), Check(own, everything)
				switch {
				case (got == nil) != (byOwn == nil):
					t.Fatalf("%s, seed %d: got %+v, by the turns of a process %+v, of\n%+v", mistake, seed, got, byOwn, notes)
				case want && got == nil:
					right++
				case !want && got != nil:
					rules[got.Rule]++
				case !want && vague:
					missed++
				default:
					t.Fatalf("%s, seed %d: got %+v, want %v of\n%+v", mistake, seed, got, want, notes)
				}
			}
			if wrong := 1_000 - right; missed > wrong/10 || mistake != "none" && wrong < 20 {
				t.Errorf("%s, vague deletes %v: %d right, %d missed, found %v", mistake, vague, right, missed, rules)
			}
		}
	}
}

func TestTwice(t *testing.T) {
	one, two := Version{1, 1}, Version{2, 1}
	notes := []Note{{Kind: Given, Version: one, Request: 5}, {Version: one, End: 1}, {Kind: Given, Version: two, Request: 5}, {Version: two, Begin: 2, End: 3}}
	if got := Check(notes, everything); got == nil || got.Rule != Twice {
		t.Errorf("got %+v, want %q", got, Twice)
	}
}

// What is not known is no reason for an alarm.
func TestUntold(t *testing.T) {
	one, two := Version{1, 1}, Version{2, 1}
	read := Note{Version: two, Begin: 1, End: 2}
	put, seen, absent := Note{Kind: Given, Version: one}, Note{Version: one, End: 1}, Note{Begin: 2, End: 3}
	for _, c := range []struct {
		name  string
		notes []Note
		want  Rule
	}{
		{"a version that nobody gave", []Note{read}, Nowhere},
		{"an absence without a delete", []Note{put, seen, absent}, Back},
	} {
		if got := Check(c.notes, everything); got == nil || got.Rule != c.want {
			t.Errorf("%s: got %+v, want %q", c.name, got, c.want)
		}
		if got := Check(c.notes, func(Version) bool { return false }); got != nil {
			t.Errorf("%s, by somebody who has died: got %+v, want nothing", c.name, got)
		}
	}
}

// A book forgets without a false alarm, and still finds what is wrong.
func TestBook(t *testing.T) {
	found, expected := 0, 0
	for seed := range uint64(24) {
		_, notes := play(rand.New(rand.NewPCG(seed, 2)), 2_500, mistakes[seed%6], seed%4 == 0)
		var b Book
		var wrong *Wrong
		for _, n := range notes {
			if wrong = cmp.Or(wrong, b.Add(n)); len(b.notes) > fullNotes {
				t.Fatalf("seed %d: %d notes are kept", seed, len(b.notes))
			}
		}
		if wrong = cmp.Or(wrong, b.Check()); wrong != nil {
			found++
		}
		if Check(notes, everything) != nil {
			expected++
		} else if wrong != nil {
			t.Fatalf("seed %d: got %+v, want nothing", seed, wrong)
		}
	}
	if found < expected*9/10 || expected < 5 {
		t.Errorf("found in %d runs, want %d, which are to be 5 at least", found, expected)
	}
}

func BenchmarkMillion(b *testing.B) {
	for _, keys := range []int{1, 1000} {
		b.Run(fmt.Sprint(keys, " keys"), func(b *testing.B) {
			all := make([][]Note, keys)
			for i := range all {
				_, all[i] = play(rand.New(rand.NewPCG(uint64(i), 1)), 1_000_000/keys, "none", false)
			}
			for b.Loop() {
				for _, notes := range all {
					if wrong := Check(notes, everything); wrong != nil {
						b.Fatalf("%+v", wrong)
					}
				}
			}
		})
	}
}
