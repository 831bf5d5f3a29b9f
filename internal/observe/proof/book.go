package proof

import "slices"

// Book has the notes of a key where processes are heard one after the other: all notes have the turns After and Before
// in common. It is judged now and then, and forgets notes that can show nothing more.
type Book struct {
	// Told is that of Check. nil: everything is told before anybody can see it, as in a simulation.
	Told func(Version) bool

	notes []Note
	since Version // all that was given from here on is known
	next  int     // when there are so many notes, Add judges them
}

// A book judges its notes whenever they have doubled, from few on, and keeps up to half of fullNotes then: those of the
// last minutes, in which a retry can come, unless very many use the key.
const (
	fewNotes  = 64
	fullNotes = 2048
)

// Note adds a note.
func (b *Book) Note(n Note) { b.notes = append(b.notes, n) }

// Notes returns the notes. The caller must not change them.
func (b *Book) Notes() []Note { return b.notes }

// Add adds a note. It returns what Check does if it judges the notes, and nil if it does not.
func (b *Book) Add(n Note) *Wrong {
	b.Note(n)
	if len(b.notes) < max(b.next, fewNotes) {
		return nil
	}
	wrong := b.Check()
	b.Trim()
	b.next = 2 * len(b.notes)
	return wrong
}

// Check judges the notes.
func (b *Book) Check() *Wrong { return Check(b.notes, b.IsTold) }

// IsTold reports whether all is known that was given up to a version by the process that it names.
func (b *Book) IsTold(v Version) bool {
	return v == Version{} || v.compare(b.since) >= 0 && (b.Told == nil || b.Told(v))
}

// Trim forgets what has been judged and can hardly make another note wrong, if there are many notes: who has seen what
// others had seen before; and, if that is not enough, the older half of the versions. An answer that shows one of those
// later is wrong because of what is kept, or began before that.
func (b *Book) Trim() {
	if len(b.notes) > fullNotes/2 {
		b.keepFirst(func(n *Note) uint64 { return n.Process })
	}
	if len(b.notes) > fullNotes/2 {
		b.keepFirst(func(*Note) uint64 { return 0 })
	}
	if over := len(b.notes) - fullNotes/2; over > 0 {
		versions := make([]Version, len(b.notes))
		for i := range b.notes {
			versions[i] = b.notes[i].Version
		}
		slices.SortFunc(versions, Version.compare)
		b.forget(versions[max(over, len(versions)/2)])
	}
}

// Rest forgets all but the newest version that somebody has seen: nobody has used the key for long.
func (b *Book) Rest() {
	var newest Version
	for i := range b.notes {
		if n := &b.notes[i]; n.Kind == Seen && n.Version.compare(newest) > 0 {
			newest = n.Version
		}
	}
	b.forget(newest)
	b.keepFirst(func(*Note) uint64 { return 0 })
}

// MayBeGone says that the key may have been deleted since, and that this may be forgotten.
func (b *Book) MayBeGone() {
	for i := range b.notes {
		b.notes[i].Gone = true
	}
}

// keepFirst keeps, of the notes that have seen a version, the one that was over first, for each source.
func (b *Book) keepFirst(source func(*Note) uint64) {
	type sight struct {
		Version
		source uint64
	}
	first := make(map[sight]*Note)
	for i := range b.notes {
		n := &b.notes[i]
		if f := first[sight{n.Version, source(n)}]; n.Kind == Seen && (f == nil || n.Before < f.Before || n.Before == f.Before && n.End < f.End) {
			first[sight{n.Version, source(n)}] = n
		}
	}
	kept := make([]Note, 0, len(first))
	for i := range b.notes {
		if n := &b.notes[i]; n.Kind != Seen || n == first[sight{n.Version, source(n)}] {
			kept = append(kept, *n)
		}
	}
	b.notes = kept
}

// forget drops the notes of all older versions, and of those who found nothing.
func (b *Book) forget(before Version) {
	if before.compare(b.since) > 0 {
		b.since = before
		b.notes = slices.Clip(slices.DeleteFunc(b.notes, func(n Note) bool { return n.Version.compare(before) < 0 }))
	}
}
