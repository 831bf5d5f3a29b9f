package e2e

import (
	"crypto/rand"
	"encoding/base64"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// TestLargestRecord takes the longest key with the largest value, and a list with such an element, through an encrypted
// ring: across a bridge, through the change feed, to an empty server, and through exports and a snapshot.
func TestLargestRecord(t *testing.T) {
	fullTier(t)
	spec := ringSpec{servers: 3, encrypted: true, args: slices.Concat(tolerantFlags, []string{"--max-value-bytes", "16777216"})}
	b, ctx := startTestbed(t, spec), t.Context()
	noise := make([]byte, 12<<20)
	rand.Read(noise)
	key, value := strings.Repeat("k", 4096), base64.StdEncoding.EncodeToString(noise)
	element := value[128:]
	must := func(cmd redis.Cmder) {
		t.Helper()
		if err := cmd.Err(); err != nil {
			t.Fatalf("%s: %.300v", cmd.Name(), err)
		}
	}
	check := func(d *chordd) {
		t.Helper()
		c := d.redisClient(t)
		for cmd, want := range map[*redis.StringCmd]string{c.Get(ctx, key): value, c.LIndex(ctx, "list", 0): element} {
			if must(cmd); cmd.Val() != want {
				t.Fatalf("%s at %s returns other data, of %d bytes", cmd.Name(), d.name, len(cmd.Val()))
			}
		}
	}
	run := func(d *chordd, args ...string) {
		t.Helper()
		if out := chordWithin(t, d.within, d.operate(append(args, "--timeout", "30s")...)...); out.code != 0 {
			t.Fatalf("chord %v: exit code %d\n%s", args, out.code, out.stderr)
		}
	}
	first := b.ring[0]
	c := first.redisClient(t)
	run(first, "data-format", "9")

	// Two links are cut in turn, so that any owner needs a bridge.
	for i := range 2 {
		ring := b.rotated(i)
		faultCutLink.begin(b, ring)
		for _, d := range []*chordd{ring[0], ring[2]} {
			must(d.redisClient(t).Set(ctx, key, value, 0))
		}
	}
	must(c.RPush(ctx, "list", element))
	check(b.ring[0])
	check(b.ring[1])
	b.drop()
	waitRecovered(t, b.ring)

	must(c.ConfigSet(ctx, "notify-keyspace-events", "E$"))
	for _, d := range b.ring[:2] { // at most one is the owner
		events := d.redisClient(t).Subscribe(ctx, "__keyevent@0__:set")
		eventually(t, time.Minute, "notified", func() error {
			must(c.Set(ctx, key, value, 0))
			for {
				event, err := events.ReceiveTimeout(ctx, 2*time.Second)
				if m, ok := event.(*redis.Message); err != nil || ok && m.Payload == key {
					return err
				}
			}
		})
		events.Close()
	}

	for _, name := range []string{"keys.jsonl", "keys.rdb"} {
		file := filepath.Join(t.TempDir(), name)
		run(first, "export", file)
		must(c.Del(ctx, key, "list"))
		run(first, "import", file)
		check(first)
	}

	emptied := b.ring[2]
	emptied.kill()
	if err := os.RemoveAll(emptied.data); err != nil {
		t.Fatal(err)
	}
	emptied.start()
	waitReady(t, emptied)
	waitRefilled(t, b.ring)
	first.kill()
	check(emptied)

	file := filepath.Join(t.TempDir(), "ring.snapshot")
	run(emptied, "snapshot", "save", file)
	restored := startTestbed(t, spec).ring[0]
	run(restored, "data-format", "9")
	run(restored, "snapshot", "restore", file)
	check(restored)
}
