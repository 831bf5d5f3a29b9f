package doors_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// logged lists commands that Redis writes to its append-only file, often in a rewritten form. Uppercase words stand for
// keys, elements, scores and small numbers.
var logged = strings.Split(strings.ReplaceAll(`rpush K E E E|lpush K E E|lpop K|rpop K N|lset K 0 E|linsert K before E E|lrem K N E|ltrim K N 5|lmove K K left right
rpoplpush K K|lmpop 2 K K left count 2|blpop K K 0.001|hset K E E E E|hset K n N|hincrby K n N|hincrbyfloat K n 0.1|hdel K E E|hsetnx K E E
sadd K E E E|sadd K N|srem K E|spop K|spop K 2|smove K K E|sunionstore K K K|sinterstore K K K|sdiffstore K K K|zadd K S E S E|zadd K gt S E
zincrby K S E|zrem K E|zpopmin K|zmpop 2 K K max count 2|bzpopmin K 0.001|zunionstore K 2 K K weights 2 1|zinterstore K 2 K K aggregate min
zdiffstore K 2 K K|zrangestore K K 0 2 rev|zremrangebyscore K -inf (1|zremrangebylex K [b [c|del K|del K|del K|rename K K|copy K K replace
set K E|expire K 100000|persist K`, "\n", "|"), "|")

// TestImportOfRedis runs random commands on Redis and imports its append-only file. Every key must then have the same
// value in Chord as in Redis.
func TestImportOfRedis(t *testing.T) {
	want := goRedis(t, redisServer(t))
	must(t, want.ConfigSet(t.Context(), "aof-use-rdb-preamble", "no").Err())
	must(t, want.ConfigSet(t.Context(), "appendonly", "yes").Err())
	r := rand.New(rand.NewPCG(*firstSeed, 0))
	words := map[string]func() any{
		"K": func() any { return fmt.Sprint("key", r.IntN(30)) },
		"E": func() any { return []string{"a", "b", "c", "", "10", "\xff\x00", "two words", "x\r\ny"}[r.IntN(8)] },
		"S": func() any { return []string{"1", "2.5", "-3", "inf", "0.1", "1e22"}[r.IntN(6)] },
		"N": func() any { return r.IntN(4) },
	}
	for range 10_000 {
		var args []any
		for _, word := range strings.Fields(logged[r.IntN(len(logged))]) {
			if made := words[word]; made != nil {
				args = append(args, made())
			} else {
				args = append(args, word)
			}
		}
		_ = want.Do(t.Context(), args...).Err() // type errors are common and expected
	}
	programs, err := programs()
	must(t, err)
	ring, err := programs.Chordd(folder(t))
	must(t, err)
	t.Cleanup(ring.Kill)
	dir, err := want.ConfigGet(t.Context(), "dir").Result()
	must(t, err)
	if out, err := programs.Chord("import", filepath.Join(dir["dir"], "appendonlydir"), "--server", ring.Listen).CombinedOutput(); err != nil || strings.Contains(string(out), "Left out") {
		t.Fatalf("%v: %s", err, out)
	}
	got := goRedis(t, endpoint{"tcp", ring.Resp})
	read := map[string][]any{
		"string": {"get", "K"}, "hash": {"hgetall", "K"}, "list": {"lrange", "K", 0, -1}, "set": {"smembers", "K"}, "zset": {"zrange", "K", 0, -1, "withscores"}, "none": {"exists", "K"},
	}
	for i := range 30 {
		key := fmt.Sprint("key", i)
		kind := want.Type(t.Context(), key).Val()
		args := slices.Clone(read[kind])
		args[1] = key
		w, g := want.Do(t.Context(), args...).Val(), got.Do(t.Context(), args...).Val()
		if kind == "set" {
			for _, set := range []any{w, g} {
				list, _ := set.([]any)
				slices.SortFunc(list, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
			}
		}
		if !reflect.DeepEqual(g, w) || got.TTL(t.Context(), key).Val() > 0 != (want.TTL(t.Context(), key).Val() > 0) {
			t.Errorf("%s, a %s: got %q, want %q", key, kind, g, w)
		}
	}
}
