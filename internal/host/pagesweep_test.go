package host

import (
	"encoding/binary"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

func TestSweepPause(t *testing.T) {
	for _, tt := range []struct{ work, unfinished, quiet time.Duration }{
		{time.Millisecond, 10 * time.Second, 10 * time.Second},
		{50 * time.Millisecond, 10 * time.Second, 50 * time.Second},
		{time.Second, 100 * time.Second, 2 * time.Minute},
		{3 * time.Second, 5 * time.Minute, 5 * time.Minute},
	} {
		unfinished, quiet := pageSweeper{work: tt.work, unfinished: true}, pageSweeper{work: tt.work}
		if unfinished.pause() != tt.unfinished || quiet.pause() != tt.quiet {
			t.Errorf("%v: got %v and %v", tt, unfinished.pause(), quiet.pause())
		}
	}
}

// Servers free the pages that a crashed writer has left, even if an earlier sweep found nothing to do for them.
func TestSweepPages(t *testing.T) { memnet.Bubble(t, testSweepPages) }

func testSweepPages(t *testing.T) {
	r := startDoors(t, 3)
	client, err := r[0].localClient.client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	do := func(ops []node.Op) []node.Answer { return client.DoAll(t.Context(), ops) }
	must := func(op node.Op) node.Result {
		t.Helper()
		result, err := client.Do(t.Context(), op)
		if err != nil {
			t.Fatal(err)
		}
		return result
	}
	// update changes a list, and crashes before it has freed anything.
	update := func(key string, change func(c *collection.Collection)) {
		t.Helper()
		old := must(node.Op{Kind: node.OpGet, Key: []byte(key)})
		c, _ := collection.Open(node.List, []byte(key), old.Value, do, collection.SizesFor(256<<10))
		change(c)
		head, err := c.Value()
		if err != nil {
			t.Fatal(err)
		}
		must(node.Op{Kind: node.OpPut, Key: []byte(key), Value: head, Form: node.List})
	}
	var sweepers []*pageSweeper
	for _, server := range r {
		sweepers = append(sweepers, server.newPageSweeper())
	}
	sweepUntil := func(want int) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(10 * time.Millisecond) {
			for _, s := range sweepers {
				_ = s.sweep(t.Context()) // the next round retries
			}
			got := 0
			err := client.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
				if _, ok := collection.OfPage(r.Key); ok {
					got++
				}
				return nil
			})
			if err == nil && got == want {
				return
			}
			if time.Since(began) > testTimeout {
				t.Fatalf("got %d pages, %v, want %d", got, err, want)
			}
		}
	}

	elements := slices.Repeat([][]byte{make([]byte, 3000)}, 30) // one for each page
	for _, key := range []string{"trimmed", "trimmed", "deleted", "deleted"} {
		update(key, func(c *collection.Collection) { c.Insert(c.Len(), elements) })
	}
	sweepUntil(2 * (60 + 1)) // the second update of each list has rewritten one page, which now has a spare
	update("trimmed", func(c *collection.Collection) { c.Cut(0, 50) })
	must(node.Op{Kind: node.OpDelete, Key: []byte("deleted")})
	sweepUntil(10)
	// A cache sweeps single collections, without a periodic sweep before.
	evictingServer{p: r[0]}.Sweep(t.Context(), collection.PageSets{}.Add([]byte(keyspace.PagePrefix+"{evicted}0123456789abcdef")))
	key := []byte("trimmed")
	if whole, err := collection.Whole(do, key, must(node.Op{Kind: node.OpGet, Key: key})); err != nil || !slices.Equal(whole.Value, collection.Append(nil, elements[:10])) {
		t.Errorf("got %d bytes, %v, want 10 elements", len(whole.Value), err)
	}
}

// The sweep completes a transaction that its owner has committed but not applied, although no client uses its hash tag.
func TestSweepFinishesTransactions(t *testing.T) { memnet.Bubble(t, testSweepFinishesTransactions) }

func testSweepFinishesTransactions(t *testing.T) {
	p := startDoors(t, 1)[0]
	key := []byte("{idle}key")
	journal := []byte(keyspace.JournalPrefix + "{idle}")
	version := node.Version{Time: uint64(time.Now().UnixMilli()) << 16}
	// An inline journal with one record: its bits, its key without a shared prefix, its time, and its value.
	segment := append(append([]byte{1, 2, 0, byte(len(key))}, key...), append(binary.AppendUvarint(nil, version.Time), 1, 'v')...)
	left := []node.Record{
		{Key: journal, Value: []byte{2, 1}}, // staged in one segment
		{Key: append(slices.Clip(journal), 0, 0, 0, 0), Value: segment},
	}
	for i := range left {
		left[i].Place, left[i].Version, left[i].Flags = ring.BySlot.Of(left[i].Key), version, redo.JournalFlags
	}
	if _, err := p.data.Records.Apply(left); err != nil {
		t.Fatal(err)
	}
	sweeper := p.newPageSweeper()
	eventually(t, func() error {
		if err := sweeper.sweep(t.Context()); err != nil {
			return err
		}
		if r, _, err := p.data.Records.GetAt(ring.BySlot.Of(key), key); err != nil || string(r.Value) != "v" {
			return fmt.Errorf("the store has %q, %v; want v", r.Value, err)
		}
		return nil
	})
	for _, was := range left {
		if r, _, err := p.data.Records.GetAt(was.Place, was.Key); err != nil || r.Exists() {
			t.Errorf("%q is still in the store: %v", was.Key, err)
		}
	}
}

func TestSweepListsNothingWithoutPages(t *testing.T) {
	records := doortest.NewMeteredStore()
	s := pageSweeper{records: records}
	for _, n := range []int{500, 5000} {
		records.Fill(t, 0, n)
		records.Fill(t, 16, n)
		if _, _, _, err := s.list(t.Context(), ring.FullArc(), node.Cursor{}); err != nil || records.Listed.Load() > 0 {
			t.Errorf("%d keys in each database: listed %d records, %v", n, records.Listed.Load(), err)
		}
	}
}
