package doors_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

var snapshotKeys = flag.Int("keys", 1_000_000, "number of keys for TestImportOfMillionKeys")

// numberedKey returns the commands that create and read the key with a number. Half of the keys are strings.
func numberedKey(i int) (create, read []any) {
	key, text := fmt.Sprint("key:", i), fmt.Sprint("value ", i*7919)
	switch i % 10 {
	case 0:
		return []any{"hset", key, "name", text, "visits", i}, []any{"hmget", key, "name", "visits"}
	case 1:
		return []any{"rpush", key, text, i, ""}, []any{"lrange", key, 0, -1}
	case 2:
		return []any{"sadd", key, i, i + 1}, []any{"smismember", key, i, i + 1, i + 2}
	case 3:
		return []any{"zadd", key, i, text, 0.5, "half"}, []any{"zrange", key, 0, -1, "withscores"}
	case 4:
		return []any{"xadd", key, fmt.Sprint(i, "-1"), "f", text}, []any{"xrange", key, "-", "+"}
	case 5:
		return []any{"set", key, text, "ex", 100_000 + i}, []any{"get", key}
	}
	return []any{"set", key, text}, []any{"get", key}
}

// A snapshot of a million keys imports into three servers with data directories, and every key equals its source.
func TestImportOfMillionKeys(t *testing.T) {
	if os.Getenv("CHORD_LONG") == "" {
		t.Skip("set CHORD_LONG=1 to run this test")
	}
	const batch = 500
	ctx, server := t.Context(), redisServer(t)
	source := inDatabase(t, server, 0)
	run := func(c *redis.Client, from int, commands func(i int) [][]any) (replies []any) {
		pipe := c.Pipeline()
		for i := from; i < min(from+batch, *snapshotKeys); i++ {
			for _, args := range commands(i) {
				pipe.Do(ctx, args...)
			}
		}
		done, err := pipe.Exec(ctx)
		must(t, err)
		for _, cmd := range done {
			replies = append(replies, cmd.(*redis.Cmd).Val())
		}
		return replies
	}
	for from := 0; from < *snapshotKeys; from += batch {
		run(source, from, func(i int) [][]any {
			create, _ := numberedKey(i)
			return [][]any{create}
		})
	}
	must(t, source.Save(ctx).Err())

	ring := startRing(t)
	programs, err := programs()
	must(t, err)
	began := time.Now()
	out, err := programs.Chord("import", filepath.Join(filepath.Dir(server.address), "dump.rdb"), "--server", ring[0].Listen).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("the import took %v: %s", time.Since(began), out)

	imported := inDatabase(t, endpoint{"tcp", ring[1].Resp}, 0)
	reads := func(i int) [][]any {
		_, read := numberedKey(i)
		return [][]any{read, {"pexpiretime", read[1]}}
	}
	for from := 0; from < *snapshotKeys; from += batch {
		got, want := run(imported, from, reads), run(source, from, reads)
		for i := range want {
			if !reflect.DeepEqual(got[i], want[i]) {
				t.Fatalf("%v: got %v, want %v", reads(from + i/2)[i%2], got[i], want[i])
			}
		}
	}
	stored, keys := 0, imported.Scan(ctx, 0, "", 1000).Iterator()
	for range keys.Vals(ctx) {
		stored++
	}
	if must(t, keys.Err()); stored != *snapshotKeys {
		t.Errorf("the ring has %d keys, want %d", stored, *snapshotKeys)
	}
}
