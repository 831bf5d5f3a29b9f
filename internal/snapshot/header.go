package snapshot

import (
	"bytes"
	"cmp"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Header describes a snapshot and the ring that it was taken from.
type Header struct {
	ID         uint64         `json:"id,string"` // random, and not 0
	Time       time.Time      `json:"time"`
	Cluster    string         `json:"cluster"`
	Placement  ring.Placement `json:"placement"`
	DataFormat int            `json:"data_format"`  // the newest format that a record may have
	Clock      uint64         `json:"clock,string"` // a Version.Time; the ring had issued no later one
}

// Totals counts the contents of a snapshot.
type Totals struct {
	Records int64 `json:"records"`
	// Keys is the number of users' keys that had a value at Header.Time. It disregards the changes in journals.
	Keys int64 `json:"keys"`
	// LargestValue is the largest ValueBytes of any record, or 0 if the file does not say.
	LargestValue int `json:"largest_value"`
}

// ValueBytes returns the size of a user's value or of a collection's page, and 0 for any other record.
func ValueBytes(r *node.Record) int {
	if kind := keyspace.KindOf(r.Key); kind == keyspace.User || kind == keyspace.Page {
		return len(r.Value)
	}
	return 0
}

// A tally counts the records of a file, and checks their order.
type tally struct {
	Totals
	last node.Cursor
}

func (t *tally) add(h *Header, records []node.Record) error {
	now := h.Time.UnixMilli()
	for i := range records {
		r := &records[i]
		if cmp.Or(r.Place.Compare(t.last.Place), bytes.Compare(r.Key, t.last.Key)) <= 0 {
			return fmt.Errorf("the key %.100q is repeated or out of order", r.Key)
		}
		t.last = node.Cursor{Place: r.Place, Key: r.Key}
		t.Records++
		t.LargestValue = max(t.LargestValue, ValueBytes(r))
		if r.Exists() && (r.Expires == 0 || r.Expires > now) && keyspace.KindOf(r.Key) == keyspace.User {
			t.Keys++
		}
	}
	t.last.Key = bytes.Clone(t.last.Key)
	return nil
}
