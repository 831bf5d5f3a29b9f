package host

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// When a large collection expires, its pages go, and those of others with the same tag stay.
func TestExpiredPages(t *testing.T) {
	t.Parallel()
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
	pages := func() (n int) {
		err := client.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
			if _, ok := collection.OfPage(bytes.Clone(r.Key)); ok {
				n++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	long := strings.Repeat("x", 3000)
	push := func(key string) {
		for i := range 40 {
			say(fmt.Sprint(":", i+1), "RPUSH", key, long)
		}
	}
	push("{a}stays")
	stay := pages()
	push("{a}ends")
	push("b")
	if n := pages(); stay == 0 || n < 3*stay {
		t.Fatalf("%d pages of one collection, %d of three", stay, n)
	}
	// What another client is about to put in the place of one has pages already.
	next := node.Op{Kind: node.OpPut, Key: []byte("{a}ends"), Value: collection.Append(nil, slices.Repeat([][]byte{[]byte(long)}, 200)), Form: node.List}
	if next, err = chunk.Spread(t.Context(), client, next); err != nil {
		t.Fatal(err)
	}
	stay = pages() - 2*stay
	say(":1", "PEXPIRE", "{a}ends", "100")
	say(":1", "PEXPIRE", "b", "100")
	for began := time.Now(); pages() != stay; time.Sleep(200 * time.Millisecond) {
		if time.Since(began) > testTimeout {
			t.Fatalf("%d pages are left, want %d", pages(), stay)
		}
	}
	say(":40", "LLEN", "{a}stays")
	if _, err := client.Do(t.Context(), next); err != nil {
		t.Fatal(err)
	}
	say("$3000\r\n"+long, "LINDEX", "{a}ends", "100")
}
