package dash

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// listed is a key of GET keys.
type listed struct {
	namedKey
	ID      string `json:"id"`
	Version string `json:"version"`
	Bytes   int64  `json:"bytes,string"` // or unknownSize
	Expires int64  `json:"expires"`
	Chunked bool   `json:"chunked"`
	Form    string `json:"form"`
}

// listAnswer is GET keys.
type listAnswer struct {
	Keys  []listed `json:"keys"`
	After string   `json:"after"` // to go on; empty: nothing was seen yet
	Seen  float64  `json:"seen"`  // the scanned part of the database's key range
	Done  bool     `json:"done"`
}

const (
	maxListed = 1000
	// listTime limits the scan for one response, however few keys have the prefix.
	listTime = 2 * time.Second
)

func (d *Dashboard) serveKeys(w http.ResponseWriter, r *http.Request) error {
	query, limit := r.URL.Query(), 100
	if text := query.Get("limit"); text != "" {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 || n > maxListed {
			return invalid(`the parameter "limit" must be between 1 and %d, but is %q`, maxListed, text)
		}
		limit = n
	}
	db, err := databaseOf(r)
	if err != nil {
		return err
	}
	prefix, err := unbase64("prefix", query.Get("prefix"))
	if err != nil {
		return err
	}
	after, err := unbase64("after", query.Get("after"))
	if err != nil {
		return err
	}
	client, err := d.client()
	if err != nil {
		return err
	}
	if !d.listing.TryLock() {
		return &Problem{Status: http.StatusServiceUnavailable, Code: "CROWDED", Message: "another key listing is in progress on this server", Retryable: true}
	}
	defer d.listing.Unlock()
	answer, err := list(r.Context(), client, db, prefix, after, limit)
	if err != nil {
		return err
	}
	return writeJSON(w, answer)
}

// list looks for keys until it has enough, or has taken long enough.
func list(ctx context.Context, client *rpc.Client, db int, prefix, after []byte, limit int) (listAnswer, error) {
	arc := ring.FullArc()
	if keyspace.SingleShard(db) {
		arc, _ = ring.BySlot.TagArc([]byte(keyspace.DatabasePrefix(db)))
	}
	nameAt := len(keyspace.DatabasePrefix(db))
	filter := census.Filter{Databases: census.Database(db), Prefix: append([]byte(keyspace.DatabasePrefix(db)), prefix...)}
	looking, enough := context.WithTimeout(census.WithFilter(ctx, filter), listTime)
	defer enough()
	var found []node.Op
	last, more := after, false
	meet := func(key []byte) bool { // in the order of the ring; the scan itself reads none
		switch {
		case looking.Err() != nil: // which the scan notices only if it has to ask on
			more = true
			return false
		case keyspace.DatabaseOf(key) == db && bytes.HasPrefix(key[nameAt:], prefix):
			found = append(found, node.Op{Kind: node.OpGet, Key: slices.Clone(key), Level: node.LevelQuorum, Bare: true})
		}
		last = slices.Clone(key)
		if len(found) == limit {
			enough()
		}
		return false
	}
	passed := func(c node.Cursor) error { // meet is not called for deleted keys
		if looking.Err() == nil {
			last = slices.Clone(c.Key)
		}
		return nil
	}
	cursor := node.Cursor{}
	if len(after) > 0 {
		cursor.Key = after
	}
	err := client.Scan(looking, arc, cursor, rpc.ScanOptions{Only: meet, Passed: passed}, func(node.Record) error { return nil })
	if err != nil && looking.Err() == nil {
		return listAnswer{}, err
	}
	answer := listAnswer{Keys: []listed{}, After: base64Of(last), Seen: 1, Done: err == nil && !more}
	if len(last) > 0 && !answer.Done {
		position, err := client.Place(ctx, last)
		if err != nil {
			return listAnswer{}, err
		}
		answer.Seen = min(ring.Arc{After: arc.After, Through: position}.Share()/arc.Share(), 1)
	} else if !answer.Done {
		answer.Seen = 0
	}
	sizes := &measurer{Ring: client}
	measuring, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	for i, a := range client.DoAll(ctx, found) {
		if a.Err != nil {
			return listAnswer{}, a.Err
		}
		r, key := a.Result, found[i].Key
		if !r.Found {
			continue // deleted
		}
		position, err := client.Place(ctx, key)
		if err != nil {
			return listAnswer{}, err
		}
		size := sizes.size(measuring, key, r)
		answer.Keys = append(answer.Keys, listed{namedKey{base64Of(key[nameAt:]), db}, position.String(), r.Version.String(), size, r.Expires, r.Manifest, r.Form.String()})
	}
	return answer, nil
}
