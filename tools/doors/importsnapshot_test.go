package doors_test

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/servers"
)

// The tests in this file use the redis-server in PATH, which may be any version of Redis from 6.2 on, or Valkey.

// snapshotDatabases are the databases that the tests fill.
var snapshotDatabases = []int{0, 1, 15}

// releasedStream is the stream on which the tests run XNACK. In a ring, it has one more consumer, with an empty name.
const releasedStream = "released"

// snapshotCommands add streams, bit commands and HyperLogLogs to those in logged. X stands for a stream, I for an
// entry's ID, and P for a HyperLogLog.
var snapshotCommands = append(strings.Split(strings.ReplaceAll(`xadd X I E E|xadd X I E E n N|xadd X I E E|xadd X maxlen 20 I E E|xadd timed * E E|xdel X I
xgroup create X N 0 mkstream|xreadgroup group N E count 2 streams X >|xreadgroup group N E noack streams X >|xack X N I|xgroup createconsumer X N E
xgroup delconsumer X N E|xtrim X maxlen ~ 10|setbit K N 1|bitfield K incrby i13 N N|bitop xor K K K|bitop not K K|append K E|incr K|move K 1
pfadd P E E|pfadd P I I I|pfmerge P P P|expire P 100000|del P`, "\n", "|"), "|"), logged...)

// newerCommands are logged in a form that a ring does not serve. A server that is too old refuses them. H stands for a
// hash, R for a reference policy, and Y for a stream whose pending entries may be released.
var newerCommands = strings.Split(strings.ReplaceAll(`xadd X maxlen ~ 5 limit 100 I E E|xtrim X minid ~ I limit 100|xadd X R maxlen 8 I E E|xtrim X R maxlen 6
xdelex X R ids 2 O O|xackdel X N R ids 2 O O|xdelex X ids 1 O|xtrim X R minid O|xautoclaim X N E 0 0 count 2|xclaim X N E 0 O
xadd Y I E E|xgroup create Y g 0|xreadgroup group g c streams Y >|xnack Y g silent ids 3 O O O|xnack Y g fatal ids 2 O O|xnack Y g fail ids 2 O O retrycount N force
hset H E E E E|hsetex H ex 9999 fields 2 E E E E|hsetex H fnx fields 1 E E|hsetex H fxx keepttl fields 1 E E|hexpire H 9999 nx fields 2 E E|hpexpire H 0 fields 1 E
hpersist H fields 1 E|hgetex H persist fields 1 E|hgetdel H fields 1 E|hincrbyfloat H n 0.5|msetex 2 K E K E nx ex 9999|msetex 1 K E keepttl|delex K ifeq E|delifeq K E
increx K byint N|bitop diff K K K K|bitop diff1 K K K|bitop andor K K K K|bitop one K K K K|sort K alpha desc limit N 3 store K|sort K store K
zunionstore K 2 K K weights 2 1 aggregate count|zinterstore K 2 K K aggregate count|geoadd places N N E|getex K ex 9999|getdel K`, "\n", "|"), "|")

// unsuitable commands are skipped. Timeouts would take most of the time, and ZRANGESTORE of a long member crashes
// Redis 6.2.6.
var unsuitable = []any{"blpop", "bzpopmin", "zrangestore"}

func inDatabase(t *testing.T, at endpoint, db int) *redis.Client {
	c := redis.NewClient(&redis.Options{Network: at.network, Addr: at.address, DB: db, Protocol: 2, ReadTimeout: time.Minute})
	t.Cleanup(func() { c.Close() })
	return c
}

// runRandom runs n random commands in each database.
func runRandom(t *testing.T, server endpoint, r *rand.Rand, n int, commands []string) {
	ids := 0
	words := map[string]func() any{
		"K": func() any { return fmt.Sprint("key", r.IntN(60)) },
		"X": func() any { return fmt.Sprint("stream", r.IntN(10)) },
		"P": func() any { return fmt.Sprint("sketch", r.IntN(5)) },
		"Y": func() any { return releasedStream },
		"H": func() any { return fmt.Sprint("hash", r.IntN(5)) },
		"R": func() any { return []string{"keepref", "delref", "acked"}[r.IntN(3)] },
		"O": func() any { return fmt.Sprint(max(ids/8+10-r.IntN(30), 1), "-", r.IntN(2)) }, // an ID that may exist
		"I": func() any { ids++; return fmt.Sprint(ids/8+r.IntN(20), "-", r.IntN(2)) },
		"E": func() any {
			return []string{"a", "b", "", "10", "-70000", "\xff\x00", "x\r\ny", strings.Repeat("long", 50)}[r.IntN(8)]
		},
		"S": func() any { return []string{"1", "2.5", "-3", "inf", "0.1", "1e22"}[r.IntN(6)] },
		"N": func() any { return r.IntN(4) },
	}
	for _, db := range snapshotDatabases {
		pipe := inDatabase(t, server, db).Pipeline()
		for range n {
			var args []any
			for word := range strings.FieldsSeq(commands[r.IntN(len(commands))]) {
				if made := words[word]; made != nil {
					args = append(args, made())
				} else {
					args = append(args, word)
				}
			}
			if !slices.Contains(unsuitable, args[0]) {
				pipe.Do(t.Context(), args...)
			}
		}
		_, _ = pipe.Exec(t.Context()) // type errors are common and expected
	}
}

// addLarge adds collections of each type that need several pages, and others that the import sorts in files.
func addLarge(t *testing.T, server endpoint) {
	must(t, inDatabase(t, server, 1).Eval(t.Context(), `
		for _, n in ipairs{1000, 15000} do
			for i = 1, n do
				local e = 'element ' .. i * 7919
				redis.call('RPUSH', 'list' .. n, e)
				redis.call('SADD', 'set' .. n, e .. ' of a set')
				redis.call('HSET', 'hash' .. n, e, i)
				redis.call('ZADD', 'zset' .. n, i % 1000 / 7, e)
				redis.call('XADD', 'stream' .. n, i .. '-1', 'f', e)
			end
			redis.call('XGROUP', 'CREATE', 'stream' .. n, 'g', 0)
			redis.call('PEXPIRE', 'zset' .. n, 1e9)
		end
		redis.call('SETRANGE', 'long', 900000, 'end')
		return 1`, nil).Err())
	must(t, inDatabase(t, server, 1).Do(t.Context(), "xreadgroup", "group", "g", "c", "count", 5000, "streams", "stream15000", ">").Err())
}

// contentsOf describes a key in a form that does not depend on the server.
func contentsOf(t *testing.T, c *redis.Client, key string) any {
	ctx := t.Context()
	do := func(args ...any) any {
		reply, err := c.Do(ctx, args...).Result()
		must(t, err)
		return reply
	}
	switch kind := do("type", key); kind {
	case "string":
		return do("get", key)
	case "list":
		return do("lrange", key, 0, -1)
	case "hash":
		return c.HGetAll(ctx, key).Val()
	case "set":
		return slices.Sorted(slices.Values(c.SMembers(ctx, key).Val()))
	case "zset":
		return c.ZRangeWithScores(ctx, key, 0, -1).Val()
	case "stream":
		all := []any{do("xrange", key, "-", "+"), named(do("xinfo", "stream", key), "length", "last-generated-id")}
		for _, group := range do("xinfo", "groups", key).([]any) {
			name := group.([]any)[1]
			all = append(all, named(group, "name", "pending", "last-delivered-id"))
			for _, consumer := range do("xinfo", "consumers", key, name).([]any) {
				if fields := named(consumer, "name", "pending"); key != releasedStream || fields[0] != "" {
					all = append(all, fields)
				}
			}
			for _, pending := range do("xpending", key, name, "-", "+", 10000).([]any) {
				all = append(all, slices.Delete(pending.([]any), 2, 3)) // the idle time
			}
		}
		return all
	default:
		return kind
	}
}

// named returns the values of some fields of a reply that alternates names and values.
func named(reply any, names ...any) (values []any) {
	for pair := range slices.Chunk(reply.([]any), 2) {
		if slices.Contains(names, pair[0]) {
			values = append(values, pair[1])
		}
	}
	return values
}

var onlyFieldTTLs = regexp.MustCompile(`(?m)^Left out: field TTLs of a Redis hash \(\d+\)$`)

// importAndCompare imports a file from the server's directory into a new ring, and compares every key. The ring's
// database numbers are higher by offset.
func importAndCompare(t *testing.T, server endpoint, file string, offset int, flags ...string) {
	programs, err := programs()
	must(t, err)
	ring, err := programs.Chordd(folder(t))
	must(t, err)
	t.Cleanup(ring.Kill)
	ctx, path := t.Context(), filepath.Join(filepath.Dir(server.address), file)
	out, err := programs.Chord(append([]string{"import", path, "--server", ring.Listen}, flags...)...).CombinedOutput()
	if err != nil || strings.Contains(onlyFieldTTLs.ReplaceAllString(string(out), ""), "Left out") {
		t.Fatalf("%v: %s", err, out)
	}
	t.Logf("%s", out)
	for _, db := range snapshotDatabases {
		want, got := inDatabase(t, server, db), inDatabase(t, endpoint{"tcp", ring.Resp}, db+offset)
		keys := want.Keys(ctx, "*").Val()
		if stored := got.Keys(ctx, "*").Val(); len(keys) == 0 || len(stored) != len(keys) {
			t.Errorf("database %d has %d keys, want %d", db, len(stored), len(keys))
		}
		for _, key := range keys {
			if g, w := contentsOf(t, got, key), contentsOf(t, want, key); !reflect.DeepEqual(g, w) {
				t.Errorf("%s in database %d:\ngot  %.900s\nwant %.900s", key, db, fmt.Sprintf("%q", g), fmt.Sprintf("%q", w))
			}
			w, err := want.Do(ctx, "pexpiretime", key).Int64()
			if err != nil { // Redis 6
				if g, w := got.PTTL(ctx, key).Val(), want.PTTL(ctx, key).Val(); g > 0 != (w > 0) {
					t.Errorf("%s in database %d has TTL %v, want %v", key, db, g, w)
				}
			} else if g, _ := got.Do(ctx, "pexpiretime", key).Int64(); g != w {
				t.Errorf("%s in database %d expires at %d, want %d", key, db, g, w)
			}
		}
	}
}

func TestImportOfSnapshot(t *testing.T) {
	server := redisServer(t)
	runRandom(t, server, rand.New(rand.NewPCG(*firstSeed, 1)), 3000, snapshotCommands)
	addLarge(t, server)
	must(t, inDatabase(t, server, 0).Save(t.Context()).Err())
	t.Run("ordinary", func(t *testing.T) { importAndCompare(t, server, "dump.rdb", 0) })
	t.Run("single-shard", func(t *testing.T) { importAndCompare(t, server, "dump.rdb", 16, "--single-shard") })
}

func TestImportOfPreambleAndCommands(t *testing.T) {
	server, r, ctx := redisServer(t), rand.New(rand.NewPCG(*firstSeed, 2)), t.Context()
	c := inDatabase(t, server, 0)
	runRandom(t, server, r, 2000, snapshotCommands)
	must(t, c.ConfigSet(ctx, "appendfsync", "always").Err())
	must(t, c.ConfigSet(ctx, "appendonly", "yes").Err())
	for { // the test's timeout ends this loop
		info, err := c.Info(ctx, "persistence").Result()
		must(t, err)
		if strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0") {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	runRandom(t, server, r, 400, snapshotCommands)
	runRandom(t, server, r, 3000, slices.Concat(snapshotCommands, newerCommands))
	for _, key := range c.Keys(ctx, "*").Val() {
		must(t, c.RestoreReplace(ctx, "restored "+key, time.Hour, c.Dump(ctx, key).Val()).Err())
	}
	c.Del(ctx, "restored "+releasedStream)
	must(t, c.Do(ctx, "swapdb", 0, 15).Err())
	file := "appendonlydir"
	if len(c.ConfigGet(ctx, "appenddirname").Val()) == 0 { // Redis 6
		file = "appendonly.aof"
	}
	// The reference is what the server itself loads, because it does not log every change to a consumer group.
	_ = c.ShutdownNoSave(ctx) // the server closes the connection without a reply
	reloaded, _, err := servers.RedisFromLog(filepath.Dir(server.address))
	must(t, err)
	t.Cleanup(reloaded.Kill)
	for c := inDatabase(t, server, 0); c.DBSize(ctx).Err() != nil; { // the test's timeout ends this loop
		time.Sleep(20 * time.Millisecond)
	}
	importAndCompare(t, server, file, 0)
}
