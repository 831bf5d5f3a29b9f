package setaside

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// VisitConflicts passes the conflicts of users' keys to visit, a page at a time. If visit sets an element of drop, that
// conflict is removed with its blocks or pages. The result counts the blocks and pages that belong to no conflict here.
func (a *Archive) VisitConflicts(visit func(values []node.Record, drop []bool) error) (strays int, err error) {
	needed := make(map[string]bool) // by partsName
	var dropped []entry
	err = a.conflicts.scan(ring.FullArc(), func(entries []entry) error {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return keyspace.KindOf(e.Key) != keyspace.User })
		values, drop := make([]node.Record, len(entries)), make([]bool, len(entries))
		for i, e := range entries {
			values[i] = e.Record
		}
		err := visit(values, drop)
		for i, e := range entries {
			name := partsName(&e.Record)
			needed[name] = needed[name] || !drop[i]
			if e.Value = nil; drop[i] {
				dropped = append(dropped, e)
			}
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	err = a.conflicts.scan(ring.FullArc(), func(entries []entry) error {
		var garbage []entry
		for _, e := range entries {
			switch keep, known := needed[partsName(&e.Record)]; {
			case keyspace.KindOf(e.Key) != keyspace.Block && keyspace.KindOf(e.Key) != keyspace.Page:
			case !known:
				strays++
			case !keep:
				garbage = append(garbage, e)
			}
		}
		return a.conflicts.drop(garbage...)
	})
	if err != nil || len(dropped) == 0 {
		return strays, err
	}
	if err := a.conflicts.drop(dropped...); err != nil { // They go last, so that a crash leaves no strays.
		return strays, err
	}
	_, err = a.conflicts.removeIf(func(records int64) bool { return records == 0 })
	return strays, err
}

// partsName returns a name that a value shares with its blocks or pages, and with nothing else.
func partsName(r *node.Record) string {
	if id, isPage := collection.OfPage(r.Key); isPage {
		return fmt.Sprint(id)
	}
	if id, isHead := collection.OfValue(r.Value); isHead && paged(r) {
		return fmt.Sprint(id)
	}
	if r.Manifest {
		return keyspace.BlocksOf(ring.Hash(r.Key), r.Value)
	}
	return keyspace.BlocksWith(r.Key)
}

// Conflicts returns the number of records that VisitConflicts examines.
func (a *Archive) Conflicts() int64 { return a.conflicts.size() }
