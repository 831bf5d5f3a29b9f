package proof

import (
	"cmp"
	"slices"
)

// Evidence returns those of the notes that show a person what is wrong: the two that cannot both be right, who gave the
// versions that they are about, and what else the rule rests on. Clocks order them only where nothing better is known.
func (w *Wrong) Evidence(notes []Note) []Note {
	var picked []Note
	pick := func(n Note) {
		if !slices.Contains(picked, n) {
			picked = append(picked, n)
		}
	}
	first := func(shows func(n *Note) bool) {
		if i := slices.IndexFunc(notes, func(n Note) bool { return shows(&n) }); i >= 0 {
			pick(notes[i])
		}
	}
	pick(w.A)
	pick(w.B)
	if w.Rule == Back && w.A.Version == (Version{}) {
		for _, n := range deletion(notes, &w.A) {
			pick(n)
		}
	}
	for _, v := range Versions(picked) {
		first(func(n *Note) bool { return n.Kind != Seen && n.Version == v })
	}
	if w.Rule != Nowhere { // a write that has not taken effect breaks nothing
		for _, v := range Versions([]Note{{Version: w.A.Version}, {Version: w.B.Version}}) {
			if !slices.ContainsFunc(picked, func(n Note) bool { return n.Kind == Seen && n.Version == v }) {
				for _, n := range effect(notes, v) {
					pick(n)
				}
			}
		}
	}
	return inOrder(picked)
}

// deletion returns why an answer that found nothing is one of a deleted key: what had been seen before, and the first
// delete since.
func deletion(notes []Note, absent *Note) []Note {
	var there, gone Note
	for _, n := range notes {
		if n.before(absent) && n.Version.compare(there.Version) > 0 {
			there = n
		}
	}
	for _, n := range notes {
		if n.Kind != Seen && n.Gone && n.Version.compare(there.Version) >= 0 && (!gone.Gone || n.Version.compare(gone.Version) < 0) {
			gone = n
		}
	}
	if there.Version == (Version{}) || !gone.Gone {
		return nil
	}
	return []Note{there, gone}
}

// effect returns what shows that a version took effect: that somebody has seen it, or what was built on it.
func effect(notes []Note, v Version) (shown []Note) {
	for range 4 { // more would explain nothing
		if i := slices.IndexFunc(notes, func(n Note) bool { return n.Kind == Seen && n.Version == v }); i >= 0 {
			return append(shown, notes[i])
		}
		i := slices.IndexFunc(notes, func(n Note) bool { return n.Kind == Built && n.Found == v && n.Version.compare(v) > 0 })
		if i < 0 {
			break
		}
		shown, v = append(shown, notes[i]), notes[i].Version
	}
	return shown
}

// Versions returns the versions that notes name, the oldest first, without the zero one.
func Versions(notes []Note) []Version {
	var all []Version
	for _, n := range notes {
		all = append(all, n.Version, n.Found)
	}
	slices.SortFunc(all, Version.compare)
	return slices.DeleteFunc(slices.Compact(all), func(v Version) bool { return v == Version{} })
}

// before reports whether an answer is known to have been over when m began.
func (n *Note) before(m *Note) bool {
	return n.Kind == Seen && (n.Process == m.Process && n.End < m.Begin || n.Before != 0 && n.Before <= m.After)
}

// causes reports whether m is about a version that n gave.
func (n *Note) causes(m *Note) bool {
	return n.Kind != Seen && (m.Kind == Seen && m.Version == n.Version || m.Kind == Built && m.Found == n.Version)
}

// inOrder sorts notes by their clocks, but for those of which one is known to come first.
func inOrder(notes []Note) []Note {
	slices.SortStableFunc(notes, func(a, b Note) int { return cmp.Compare(a.At, b.At) })
	ordered := make([]Note, 0, len(notes))
	for len(notes) > 0 {
		next := slices.IndexFunc(notes, func(m Note) bool {
			return !slices.ContainsFunc(notes, func(n Note) bool { return n.before(&m) || n.causes(&m) })
		})
		next = max(next, 0) // wrong notes can go round in a circle
		ordered = append(ordered, notes[next])
		notes = slices.Delete(notes, next, next+1)
	}
	return ordered
}
