package main

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/observe/proof"
)

// guarantees describes each rule in terms of what clients can rely on.
var guarantees = map[proof.Rule]string{
	proof.Back:    "once a client has seen a value, no client sees an older one",
	proof.Between: "a write is never lost because a concurrent write missed it",
	proof.Nowhere: "a read returns only values that were written",
	proof.Twice:   "a write takes effect once, however often it is retried",
}

// name returns the letter of a version.
func (d *drawing) name(v proof.Version) string {
	return string(rune('A' + slices.Index(d.versions, v)))
}

// what says what a process did.
func (d *drawing) what(n proof.Note) string {
	if n.Version == (proof.Version{}) {
		return "finds nothing"
	}
	name, deleted := d.name(n.Version), n.Gone && n.Value == 0
	switch {
	case n.Kind == proof.Seen && n.Begin == 0 && deleted:
		return "confirms that the key is deleted (" + name + ")"
	case n.Kind == proof.Seen && n.Begin == 0:
		return "confirms that " + name + " is written"
	case n.Kind == proof.Seen && deleted:
		return "finds the key deleted or expired (" + name + ")"
	case n.Kind == proof.Seen && d.wrong.Rule == proof.Nowhere && n == d.wrong.B && n != d.wrong.A:
		return "reads " + name + ", but with a different value"
	case n.Kind == proof.Seen:
		return "reads " + name
	}
	did := "writes " + name
	if deleted {
		did = "deletes the key (" + name + ")"
	}
	switch {
	case n.Kind == proof.Given:
		return did
	case n.Found == proof.Version{}:
		return did + ", and the key did not exist before"
	}
	return did + ", replacing " + d.name(n.Found)
}

// why says why the notes that are marked cannot both be right.
func (d *drawing) why() string {
	a, b, nothing := d.wrong.A, d.wrong.B, proof.Version{}
	if a == b {
		if d.wrong.Rule == proof.Nowhere {
			return fmt.Sprintf("(1) is wrong: the history contains every write, and none of them wrote %s.", d.name(a.Version))
		}
		return fmt.Sprintf("(1) is wrong: %s must be newer than the version that it replaces.", d.name(a.Version))
	}
	reason := ""
	switch d.wrong.Rule {
	case proof.Nowhere:
		reason = fmt.Sprintf("%s was written once, so it has one value.", d.name(a.Version))
	case proof.Twice:
		reason = fmt.Sprintf("they are one request that arrived twice, and both %s and %s took effect.", d.name(a.Version), d.name(b.Version))
	case proof.Between:
		reason = fmt.Sprintf("(1) shows that %s existed, so (2) had to see it. %[1]s was lost.", d.name(a.Version))
	case proof.Back:
		reason = "(1) ended before (2) began, "
		switch {
		case a.Version == nothing && b.Kind == proof.Seen:
			reason += fmt.Sprintf("so %s had already been deleted or had expired.", d.name(b.Version))
		case a.Version == nothing && b.Gone && !d.deletedBefore(b):
			reason += "and nothing else can have deleted the key."
		case a.Version == nothing:
			reason += fmt.Sprintf("so %s had to be newer than the delete.", d.name(b.Version))
		case b.Version == nothing:
			reason += fmt.Sprintf("so %s existed, and nothing has deleted it since.", d.name(a.Version))
		case b.Kind != proof.Seen:
			reason += fmt.Sprintf("so %s had to be newer than %s.", d.name(b.Version), d.name(a.Version))
		default:
			reason += fmt.Sprintf("and %s is newer than %s.", d.name(a.Version), d.name(b.Version))
		}
	}
	return "They cannot both be right: " + reason
}

// deletedBefore reports whether the drawing shows another delete than the one that b is.
func (d *drawing) deletedBefore(b proof.Note) bool {
	return slices.ContainsFunc(d.notes, func(n proof.Note) bool { return n.Kind != proof.Seen && n.Gone && n != b })
}
