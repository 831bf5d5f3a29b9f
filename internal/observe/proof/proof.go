package proof

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Version orders the writes of a key, as node.Version does.
type Version struct {
	Time   uint64 `json:"time,string"`
	Origin uint64 `json:"origin,string"`
}

func (v Version) compare(w Version) int {
	return cmp.Or(cmp.Compare(v.Time, w.Time), cmp.Compare(v.Origin, w.Origin))
}

func (v Version) String() string { return fmt.Sprintf("%d.%x", v.Time, v.Origin) }

// Kind is what a note is about.
type Kind uint8

// The kinds of trace event. Seen comes from whoever answers, the others from the owner when it gives a version.
const (
	Seen  Kind = iota // an answer showed this version: a read, a write that was acknowledged, a condition that did not hold
	Given             // to a write that does not look at what is there
	Built             // to one that does, and takes the place of what it found
)

// Note is what a process has noted. Two counters say what came before what. Begin and End are turns of one that the
// process has for itself. After and Before are turns of one that all have in common: the last that the process had
// heard of at the begin, and the first that came after the end.
//
// Only what was Seen has an end: whether the rest takes effect, those say who see it.
type Note struct {
	Process uint64        `json:"process,string"`  // another number whenever it starts
	Begin   uint64        `json:"begin,omitempty"` // none of a write that was acknowledged: it may have taken effect before
	End     uint64        `json:"end,omitempty"`
	After   uint64        `json:"after,omitempty"`
	Before  uint64        `json:"before,omitempty"` // none: nobody knows yet that it is over
	Kind    Kind          `json:"kind"`
	Version Version       `json:"version"`                  // zero: the key is absent, and nothing is remembered of it
	Found   Version       `json:"found,omitzero"`           // of Built
	Gone    bool          `json:"gone,omitempty"`           // the version is that of a delete, or expires
	Value   uint64        `json:"value,omitempty,string"`   // a hash; 0: not known
	Request uint64        `json:"request,omitempty,string"` // of a write, the same however often it is sent; 0: not known
	At      time.Duration `json:"at"`                       // when the note was taken, for people: it decides nothing
}

// Rule is a promise that can be broken.
type Rule string

// The rules.
const (
	Back    Rule = "what had been seen was gone again"
	Nowhere Rule = "a value came from nowhere"
	Between Rule = "a write was lost behind the back of another"
	Twice   Rule = "one write took effect twice"
)

// Wrong is a broken promise: two notes that cannot both be right. Of a version that nobody gave they are the same.
type Wrong struct {
	Rule
	A, B Note
}

// write is what is known of a version: who gave it, and what shows that it took effect.
type write struct {
	Version
	by, seen *Note
	gone     bool
	vague    bool // it can have been a delete: nobody has shown a value
	absent   int  // the first write from here on, itself included, after which the key can have been absent; 0: none
}

// Check returns nil if the notes of a key fit together. told says whether all is known that was given up to a version
// by the process that it names, and of the zero Version, whether everybody has told everything. What is not known may
// have been a delete.
func Check(notes []Note, told func(Version) bool) *Wrong {
	writes, positions, wrong := arrange(notes, told)
	if wrong == nil {
		wrong = follow(writes)
	}
	if wrong != nil {
		return wrong
	}
	for i, b := range latest(notes, positions) { // who found nothing gets the first place where that can be right
		if b >= 0 && notes[i].Version == (Version{}) && notes[b].Version != (Version{}) {
			if at := writes[writeOf(positions[b])].absent; at > 0 {
				positions[i] = seenAt(at)
			}
		}
	}
	for i, b := range latest(notes, positions) {
		if b >= 0 && positions[b] > positions[i] && writes[writeOf(positions[i])].seen != nil {
			return &Wrong{Back, notes[b], notes[i]}
		}
	}
	return nil
}

// Places in the order of everything are numbers: that of the i-th write, and then that of all who have seen it.
func writtenAt(write int) int  { return 2 * write }
func seenAt(write int) int     { return 2*write + 1 }
func writeOf(position int) int { return position / 2 }

// arrange returns the writes that the notes are about in the order of their versions, with nothing as the first, and
// the place of each note in the order of everything.
func arrange(notes []Note, told func(Version) bool) (writes []write, positions []int, wrong *Wrong) {
	order := make([]int, len(notes))
	for i := range order {
		order[i] = i
	}
	seenLast := func(n *Note) int { return -min(int(n.Kind), 1) }
	slices.SortFunc(order, func(a, b int) int {
		return cmp.Or(notes[a].Version.compare(notes[b].Version), cmp.Compare(seenLast(&notes[a]), seenLast(&notes[b])))
	})
	writes, positions = []write{{gone: true}}, make([]int, len(notes))
	gaps := !told(Version{})
	var valued *Note // says which value the version has
	for _, i := range order {
		n := &notes[i]
		if writes[len(writes)-1].Version != n.Version {
			writes, valued = append(writes, write{Version: n.Version, gone: gaps, vague: !told(n.Version)}), nil
		}
		w := &writes[len(writes)-1]
		if n.Kind == Seen {
			positions[i], w.seen = seenAt(len(writes)-1), n
		} else {
			positions[i], w.by = writtenAt(len(writes)-1), n
		}
		w.gone = w.gone || n.Gone
		w.vague = w.vague && n.Value == 0
		switch {
		case w.by == nil && n.Version != Version{} && told(n.Version):
			return nil, nil, &Wrong{Nowhere, *n, *n}
		case n.Value == 0:
		case valued != nil && valued.Value != n.Value:
			return nil, nil, &Wrong{Nowhere, *valued, *n}
		default:
			valued = n
		}
	}
	return writes, positions, nil
}

// follow checks that what was Built comes right after what it found, and that no request has two versions that took
// effect. It goes from the newest write back, as what was built on a version shows that this one took effect.
func follow(writes []write) *Wrong {
	given := make(map[uint64]*Note) // by request
	var next *Note                  // was built on the write that is looked for
	absent := 0
	for i := len(writes) - 1; i >= 0; i-- {
		w := &writes[i]
		if w.gone = w.gone || w.vague; w.gone {
			absent = i
		}
		w.absent = absent
		if next != nil {
			c, nothing := w.compare(next.Found), next.Found == Version{}
			if c == 0 {
				w.seen = next
			}
			if w.seen != nil && (c > 0 && !nothing || nothing && !w.gone) {
				return &Wrong{Between, *w.seen, *next}
			}
			if w.seen != nil || nothing && w.gone { // it may be what left nothing, also if nobody has seen it
				next = nil
			}
		}
		if w.seen == nil || w.by == nil {
			continue
		}
		if w.by.Kind == Built {
			if next = w.by; next.Found.compare(next.Version) >= 0 {
				return &Wrong{Between, *next, *next}
			}
		}
		if r := w.by.Request; r != 0 && given[r] != nil {
			return &Wrong{Twice, *w.by, *given[r]}
		} else if r != 0 {
			given[r] = w.by
		}
	}
	return nil
}

// latest returns, for each note, the one of the highest place that was over when it began; -1: none.
func latest(notes []Note, positions []int) []int {
	type event struct {
		line, at uint64 // of a process, or of all
		note     int
		end      bool
	}
	best := slices.Repeat([]int{-1}, len(notes))
	events := make([]event, 0, 2*len(notes))
	for _, own := range []bool{true, false} {
		events = events[:0]
		for i := range notes {
			n := &notes[i]
			begin, end, over := event{0, 2*n.After + 1, i, false}, event{0, 2 * n.Before, i, true}, n.Before != 0
			if own {
				begin, end, over = event{n.Process, 2 * n.Begin, i, false}, event{n.Process, 2*n.End + 1, i, true}, true
			}
			if events = append(events, begin); over && n.Kind == Seen {
				events = append(events, end)
			}
		}
		slices.SortFunc(events, func(a, b event) int { return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.at, b.at)) })
		top := -1
		for k, e := range events {
			if k > 0 && events[k-1].line != e.line {
				top = -1
			}
			if e.end && (top < 0 || positions[e.note] > positions[top]) {
				top = e.note
			} else if !e.end && top >= 0 && (best[e.note] < 0 || positions[top] > positions[best[e.note]]) {
				best[e.note] = top
			}
		}
	}
	return best
}
