package doors_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/servers"
)

// loaders are the servers that must load an exported snapshot.
var loaders = map[string]func(dir string) (*servers.Process, string, error){"redis-server": servers.Redis, "valkey-server": servers.Valkey}

// oneServer starts a ring of one server.
func oneServer(t *testing.T) *servers.Chordd {
	programs, err := programs()
	must(t, err)
	ring, err := programs.Chordd(folder(t))
	must(t, err)
	t.Cleanup(ring.Kill)
	return ring
}

// chordAt runs the chord command against a ring, and returns its output.
func chordAt(t *testing.T, ring *servers.Chordd, stdin []byte, args ...string) (string, error) {
	programs, err := programs()
	must(t, err)
	cmd := programs.Chord(append(args, "--server", ring.Listen)...)
	cmd.Stdin = bytes.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// exportSnapshot returns the path of a new dump.rdb.
func exportSnapshot(t *testing.T, ring *servers.Chordd, flags ...string) string {
	path := filepath.Join(folder(t), "dump.rdb")
	if out, err := chordAt(t, ring, nil, append([]string{"export", path}, flags...)...); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return path
}

// loadSnapshot starts a server with a snapshot, or skips the test if the server is not installed.
func loadSnapshot(t *testing.T, program, path string) endpoint {
	server := yardstick(t, program, func(dir string) (*servers.Process, string, error) {
		must(t, os.Link(path, filepath.Join(dir, "dump.rdb")))
		return loaders[program](dir)
	})
	for c := inDatabase(t, server, 0); ; time.Sleep(20 * time.Millisecond) { // the test's timeout ends this loop
		if err := c.DBSize(t.Context()).Err(); !redis.HasErrorPrefix(err, "LOADING") {
			must(t, err)
			return server
		}
	}
}

// addEdgeCases adds values that need each encoding of a length, a number and a stream entry.
func addEdgeCases(t *testing.T, c *redis.Client) {
	ctx := t.Context()
	for i, n := range []int{0, 63, 64, 125, 126, 4095, 4096, 16377, 16379, 16383, 16384, 400_000} {
		text := strings.Repeat("x", n)
		must(t, c.Set(ctx, fmt.Sprint("length", n), text, 0).Err())
		must(t, c.RPush(ctx, "lengths", text).Err())
		must(t, c.Do(ctx, "xadd", "entries", fmt.Sprint(i+1, "-0"), text, text).Err())
	}
	for _, id := range []string{"1-5000", "2-1", "130-0", "5000-0", "9999999999-7", "18446744073709551615-18446744073709551615"} {
		must(t, c.Do(ctx, "xadd", "ids", id, "f", "007", "g", "12").Err())
	}
	must(t, c.Do(ctx, append([]any{"xadd", "wide", "1-1"}, slices.Repeat([]any{"f", "v"}, 40_000)...)...).Err())
	must(t, c.Do(ctx, "zadd", "scores", "-inf", "a", "inf", "b", "5e-324", "c").Err())
	must(t, c.PFAdd(ctx, "sparse", "a", "b").Err())
	var many []any
	for i := range 3000 {
		many = append(many, i)
	}
	must(t, c.PFAdd(ctx, "dense", many...).Err())
}

// addPaged adds collections of each type that a ring stores in pages, and that the export reads in several portions.
func addPaged(t *testing.T, c *redis.Client) {
	ctx, pipe := t.Context(), c.Pipeline()
	for i := 1; i <= 600; i++ {
		element := fmt.Sprintf("%0100d", i*7919)
		pipe.RPush(ctx, "list", element)
		pipe.SAdd(ctx, "set", element)
		pipe.HSet(ctx, "hash", element, i)
		pipe.ZAdd(ctx, "zset", redis.Z{Score: float64(i%100) / 7, Member: element})
		pipe.Do(ctx, "xadd", "stream", fmt.Sprint(i, "-1"), "f", element)
	}
	pipe.Expire(ctx, "zset", time.Hour)
	pipe.XGroupCreate(ctx, "stream", "g", "0")
	pipe.Do(ctx, "xreadgroup", "group", "g", "first", "count", 300, "streams", "stream", ">")
	pipe.Do(ctx, "xreadgroup", "group", "g", "second", "count", 100, "streams", "stream", ">")
	pipe.Do(ctx, "xclaim", "stream", "g", "second", 0, "7-1")
	pipe.XDel(ctx, "stream", "1-1", "250-1")
	_, err := pipe.Exec(ctx)
	must(t, err)
}

// streamDetails returns what contentsOf omits because it is lost in the snapshots of older servers.
func streamDetails(t *testing.T, c *redis.Client, key string) []any {
	info, err := c.Do(t.Context(), "xinfo", "stream", key, "full", "count", 0).Result()
	must(t, err)
	all := named(info, "max-deleted-entry-id", "entries-added", "recorded-first-entry-id")
	for _, group := range named(info, "groups")[0].([]any) {
		all = append(all, named(group, "entries-read", "pending"))
		for _, consumer := range named(group, "consumers")[0].([]any) {
			all = append(all, named(consumer, "name", "seen-time", "pending"))
		}
	}
	return append(all, c.XRevRange(t.Context(), key, "+", "-").Val())
}

// describe returns the contents and the expiry of every key in a database, except one.
func describe(t *testing.T, server endpoint, db int, except string) map[string]any {
	ctx, c, all := t.Context(), inDatabase(t, server, db), make(map[string]any)
	keys, err := c.Keys(ctx, "*").Result()
	must(t, err)
	for _, key := range keys {
		if key == except {
			continue
		}
		expires, err := c.Do(ctx, "pexpiretime", key).Int64()
		must(t, err)
		kind := c.Type(ctx, key).Val()
		parts := []any{kind, expires, contentsOf(t, c, key)}
		if kind == "stream" {
			parts = append(parts, streamDetails(t, c, key))
		}
		all[key] = parts
	}
	return all
}

func sameKeys(t *testing.T, db int, got, want map[string]any) {
	t.Helper()
	if len(got) != len(want) || len(want) == 0 {
		t.Errorf("database %d has %d keys, want %d", db, len(got), len(want))
	}
	for key := range want {
		if !reflect.DeepEqual(got[key], want[key]) {
			t.Errorf("%s in database %d:\ngot  %.1500s\nwant %.1500s", key, db, fmt.Sprintf("%v", got[key]), fmt.Sprintf("%v", want[key]))
		}
	}
}

func TestExportToRedis(t *testing.T) {
	ring := oneServer(t)
	source := endpoint{"tcp", ring.Resp}
	addPaged(t, inDatabase(t, source, 17))
	runRandom(t, source, rand.New(rand.NewPCG(*firstSeed, 3)), 600, snapshotCommands)
	addEdgeCases(t, inDatabase(t, source, 0))
	chunked := make([]byte, 3<<20+1)
	_, _ = rand.NewChaCha8([32]byte{}).Read(chunked) // it never fails
	if out, err := chordAt(t, ring, chunked, "put", "--chunked", "chunked", "-"); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want := make(map[int]map[string]any)
	for _, db := range append([]int{17}, snapshotDatabases...) {
		want[db] = describe(t, source, db, "chunked")
	}
	ordinary, single := exportSnapshot(t, ring, "--single-shard=false"), exportSnapshot(t, ring, "--single-shard")

	for program := range loaders {
		t.Run(program, func(t *testing.T) {
			server := loadSnapshot(t, program, ordinary)
			for _, db := range snapshotDatabases {
				sameKeys(t, db, describe(t, server, db, "chunked"), want[db])
			}
			c := inDatabase(t, server, 0)
			if got := c.Get(t.Context(), "chunked").Val(); got != string(chunked) {
				t.Errorf("the chunked value differs, and has %d bytes", len(got))
			}
			if got, want := c.PFCount(t.Context(), "sparse", "dense").Val(), inDatabase(t, source, 0).PFCount(t.Context(), "sparse", "dense").Val(); got != want || got == 0 {
				t.Errorf("PFCOUNT: got %d, want %d", got, want)
			}
			sameKeys(t, 1, describe(t, loadSnapshot(t, program, single), 1, ""), want[17])
		})
	}
	t.Run("import", func(t *testing.T) {
		second := oneServer(t)
		for _, args := range [][]string{{"import", ordinary}, {"import", single, "--single-shard"}} {
			if out, err := chordAt(t, second, nil, args...); err != nil {
				t.Fatalf("%v: %s", err, out)
			}
		}
		for db := range want {
			sameKeys(t, db, describe(t, endpoint{"tcp", second.Resp}, db, "chunked"), want[db])
		}
	})
}

// Servers disagree on the encoding of a stream field with 16,378 bytes. Each must accept exactly one of the variants.
func TestExportOfAmbiguousStream(t *testing.T) {
	ring := oneServer(t)
	source := endpoint{"tcp", ring.Resp}
	must(t, inDatabase(t, source, 0).Do(t.Context(), "xadd", "s", "1-1", "f", strings.Repeat("x", 16378), "g", "v").Err())
	if out, err := chordAt(t, ring, nil, "export", filepath.Join(folder(t), "dump.rdb")); err == nil || !strings.Contains(out, "--listpacks") {
		t.Errorf("without --listpacks: %v: %s", err, out)
	}
	files := []string{exportSnapshot(t, ring, "--listpacks", "old"), exportSnapshot(t, ring, "--listpacks", "new")}
	for program := range loaders {
		t.Run(program, func(t *testing.T) {
			checker := strings.TrimSuffix(program, "server") + "check-rdb"
			if _, err := exec.LookPath(checker); err != nil {
				t.Skip(checker + " is not installed")
			}
			accepted := slices.DeleteFunc(slices.Clone(files), func(path string) bool { return exec.Command(checker, path).Run() != nil })
			if len(accepted) != 1 {
				t.Fatalf("%s accepts %d variants, want 1", checker, len(accepted))
			}
			sameKeys(t, 0, describe(t, loadSnapshot(t, program, accepted[0]), 0, ""), describe(t, source, 0, ""))
		})
	}
}
