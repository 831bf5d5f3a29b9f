package direct

import (
	"bytes"
	"slices"
	"sort"

	"github.com/cockroachdb/pebble/v2"
)

// tableList is the tables of the database at one moment. It does not change once it is published.
type tableList struct {
	flushed uint64 // the tables have all batches up to this sequence number
	runs    []run  // from the newest to the oldest
}

// A run is sorted tables that do not overlap.
type run []table

// table is the keys of a file from start up to, but not including, end. After an excision, a table covers only a part
// of its file, and several tables can share a file.
type table struct {
	start, end []byte
	file       *file
}

func boundsOf(info *pebble.SSTableInfo) (start, end []byte) {
	if info.Largest.IsExclusiveSentinel() {
		return info.Smallest.UserKey, info.Largest.UserKey
	}
	return info.Smallest.UserKey, append(slices.Clip(info.Largest.UserKey), 0)
}

// newestFirst returns the tables in an order in which, of any two that overlap, the one with newer data comes first.
func newestFirst(levels [][]pebble.SSTableInfo) []pebble.SSTableInfo {
	tables := slices.Concat(levels...)
	slices.Reverse(tables[:len(levels[0])]) // only level 0 has overlaps, and Pebble orders it from old to new
	return tables
}

// addOlder puts a table into the first run that follows all tables that it overlaps.
func (l *tableList) addOlder(t table) {
	n := len(l.runs)
	for n > 0 && !l.runs[n-1].overlaps(t) {
		n--
	}
	if n == len(l.runs) {
		l.runs = append(l.runs, nil)
	}
	l.runs[n] = slices.Insert(l.runs[n], l.runs[n].seek(t.start), t)
}

// seek returns the index of the first table that ends after a key.
func (r run) seek(key []byte) int {
	return sort.Search(len(r), func(i int) bool { return bytes.Compare(key, r[i].end) < 0 })
}

func (r run) overlaps(t table) bool {
	i := r.seek(t.start)
	return i < len(r) && bytes.Compare(r[i].start, t.end) < 0
}
