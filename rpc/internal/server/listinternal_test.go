package server

import (
	"context"
	"slices"
	"strconv"
	"testing"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// numbered is a replica whose keys are the numbers from 1 to size. All of them are deleted, except for those in live.
type numbered struct {
	Processor
	size int
	live []int
}

func (n numbered) ListKept(_ context.Context, _ ring.Arc, from node.Cursor, limit int) (l node.Listing, err error) {
	after, _ := strconv.Atoi(string(from.Key)) // 0 at the start
	for i := after + 1; i <= min(after+limit, n.size); i++ {
		l.Entries = append(l.Entries, node.Entry{Key: []byte(strconv.Itoa(i)), Hash: 1, Tombstone: !slices.Contains(n.live, i)})
	}
	return l, nil
}

// Sparse listings return every live key, account for every tombstone, and need few requests.
func TestListSparse(t *testing.T) {
	const most, limit = maxExamined, 2
	for _, size := range []int{3 * most, 3*most + 5} {
		replica := numbered{size: size, live: []int{1, 2, 3, most + 2, 3*most - 1}}
		var live []int
		var from node.Cursor
		records, requests := 0, 0
		for more := true; more; requests++ {
			m, err := listSelected(t.Context(), processOf(replica), ring.FullArc(), &chordv1.ListRequest{FromKey: from.Key, Limit: limit, Sparse: true})
			if err != nil || len(m.Entries) > limit {
				t.Fatalf("got %v, %v, want at most %d entries", m, err, limit)
			}
			for i, e := range m.Entries {
				if from.Key = e.Key; !m.Tombstones[i] {
					n, _ := strconv.Atoi(string(e.Key))
					live = append(live, n)
				}
			}
			records, more = records+len(m.Entries)+int(m.Omitted), m.More || len(m.Entries) == limit
		}
		if !slices.Equal(live, replica.live) || records != size || requests > 5 {
			t.Errorf("%d records: got the keys %v and %d records in %d requests", size, live, records, requests)
		}
	}
}
