package host

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// When a large collection expires, its pages go, and those of others with the same tag stay.
func TestExpiredPages(t *testing.T) { memnet.Bubble(t, testExpiredPages) }

func testExpiredPages(t *testing.T) {
	r := startDoors(t, 3)
	redis := visit(t, r[0].Doors()[0])
	say := func(want string, args ...string) {
		t.Helper()
		line := fmt.Sprintf("*%d\r\n", len(args))
		for _, arg := range args {
			line += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
		}
		got := make([]byte, len(want)+2)
		if _, err := io.WriteString(redis, line); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(redis, got); err != nil || string(got) != want+"\r\n" {
			t.Fatalf("%s %s: got %q, want %q, %v", args[0], args[1], got, want, err)
		}
	}
	client, err := r[0].localClient.client()
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// Equal lists can have different numbers of pages, depending on when their logs were checkpointed.
	pages := func() map[collection.ID]int {
		count := make(map[collection.ID]int)
		err := client.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
			if id, ok := collection.OfPage(r.Key); ok {
				count[id]++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return count
	}
	long := strings.Repeat("x", 3000)
	push := func(key string) {
		for i := range 40 {
			say(fmt.Sprint(":", i+1), "RPUSH", key, long)
		}
	}
	push("{a}stays")
	// A get forces the checkpoint, which could otherwise add a page after the pages have been counted.
	if _, err := client.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{a}stays"), Bare: true}); err != nil {
		t.Fatal(err)
	}
	// Another client has written the pages of a list that it has yet to store at this key.
	next := node.Op{Kind: node.OpPut, Key: []byte("{a}ends"), Value: collection.Append(nil, slices.Repeat([][]byte{[]byte(long)}, 200)), Form: node.List}
	if next, err = chunk.Spread(t.Context(), client, next); err != nil {
		t.Fatal(err)
	}
	stay := pages()
	push("{a}ends")
	push("b")
	if all := pages(); len(stay) != 2 || len(all) != 4 {
		t.Fatalf("%d and then %d collections have pages, want 2 and 4", len(stay), len(all))
	}
	say(":1", "PEXPIRE", "{a}ends", "100")
	say(":1", "PEXPIRE", "b", "100")
	for began := time.Now(); !maps.Equal(pages(), stay); time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > testTimeout {
			t.Fatalf("pages by collection: %v, want %v", pages(), stay)
		}
	}
	for i := range 40 {
		say("$3000\r\n"+long, "LINDEX", "{a}stays", fmt.Sprint(i))
	}
	if _, err := client.Do(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	say("$3000\r\n"+long, "LINDEX", "{a}ends", "100")
}
