package redis

import (
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
)

// onCollections has examples for every command that can read the pages of a collection. h, l, s, s2, z and z2 are
// large. The members of z2 all have the same score.
var onCollections = []string{
	"hsetex h fxx fields 1 m7 x",
	"hset h m7 x", "hmset h m7 x m150 y", "hsetnx h m7 x", "hget h m7", "hmget h m7 m150", "hgetall h", "hdel h m7 m150", "hexists h m7",
	"hkeys h", "hvals h", "hstrlen h m7", "hincrby h m7 1", "hincrbyfloat h m7 1", "hrandfield h 999", "hrandfield h", "hscan h 0",

	"lpush l x", "rpush l x", "lpushx l x", "rpushx l x", "lpop l", "lpop l 999", "rpop l 40", "blpop l 0", "brpop l 0", "lmpop 1 l left count 40",
	"blmpop 0 1 l right", "lrange l 0 -1", "lindex l 100", "lset l 100 x", "ltrim l 50 100", "linsert l before m150 x", "lrem l 0 m150",
	"lpos l m150", "lmove l l left right", "lmove l new left right", "rpoplpush l l", "blmove l new left left 0", "brpoplpush l new 0",

	"sadd s x", "srem s m7", "sismember s m7", "smismember s m7 x", "smembers s", "spop s", "spop s 999", "srandmember s", "srandmember s 999",
	"sscan s 0", "sinter s s2", "sunion s s2", "sdiff s s2", "sintercard 2 s s2", "smove s s2 m7", "sinterstore s s s2", "sunionstore l s s2",
	"sdiffstore l s s2",

	"zadd z 5 m150", "zincrby z 1 m7", "zrem z m7", "zscore z m7", "zmscore z m7 x", "zrank z m7", "zrevrank z m7 withscore", "zrange z 0 -1",
	"zrevrange z 50 100", "zrangebyscore z 50 100", "zrevrangebyscore z 100 50", "zrangebylex z2 [m1 [m5", "zrevrangebylex z2 [m5 [m1",
	"zcount z 50 100", "zlexcount z2 [m1 [m5", "zremrangebyrank z 50 100", "zremrangebyscore z -inf +inf", "zremrangebylex z2 [m1 [m5",
	"zpopmin z", "zpopmax z 40", "bzpopmin z 0", "bzpopmax z 0", "zmpop 1 z min", "bzmpop 0 1 z max", "zrandmember z", "zrandmember z 999", "zscan z 0",
	"zunion 2 z s", "zinter 2 z z2", "zdiff 2 z s2", "zintercard 2 z z2", "zunionstore z 2 z s", "zinterstore l 2 z z2", "zdiffstore l 2 z s2",
	"zrangestore z z 0 -11", "zrangestore l z 50 100 byscore",

	"rename l s", "renamenx h new", "copy z l replace", "dump h", "dump l", "dump s", "dump z",
}

// withLargeCollections returns a store with the keys that onCollections uses.
func withLargeCollections(t *testing.T) *db {
	d := newDB(t)
	d.sizes = collection.Sizes{Small: 200, Page: 128, Most: 2048, Read: 1 << 20}
	for _, pattern := range []string{"hset h m# #", "rpush l m#", "sadd s m#", "sadd s2 m#0", "zadd z # m#", "zadd z2 0 m#"} {
		words := strings.Fields(pattern)
		args := slices.Clone(words[:2])
		for i := range 200 {
			for _, word := range words[2:] {
				args = append(args, strings.ReplaceAll(word, "#", strconv.Itoa(i)))
			}
		}
		d.want(":200", args...)
	}
	return d
}

// Whichever page read fails, the command has no reply and writes no key.
func TestFailedPageReadFailsTheCommand(t *testing.T) {
	original := withLargeCollections(t)
	for _, line := range onCollections {
		for n := 1; ; n += 1 + n/4 {
			d := *original
			d.records, d.pageReads, d.failRead = maps.Clone(d.records), 0, n
			reply, err := d.run(strings.Fields(line)...)
			if d.pageReads < n {
				if n == 1 || err != nil || strings.HasPrefix(reply, "-") {
					t.Errorf("%s: got %.50s, %v after %d page reads, want a success that reads pages", line, reply, err, d.pageReads)
				}
				break
			}
			if !errors.Is(err, node.ErrUnreachable) {
				t.Errorf("%s: read %d failed, but got %.50s, %v", line, n, reply, err)
			}
			for _, key := range []string{"h", "l", "s", "s2", "z", "z2", "new"} {
				if d.records[key].Version != original.records[key].Version {
					t.Errorf("%s: read %d failed, but %s was written", line, n, key)
				}
			}
		}
	}
}

// A new command on collections needs an example in onCollections.
func TestEveryCollectionCommandHasAnExample(t *testing.T) {
	headOnly := []string{"hlen", "llen", "scard", "zcard"}
	for _, cmd := range Commands() {
		if !slices.Contains([]string{"hash", "list", "set", "sorted-set"}, cmd.Group) || slices.Contains(headOnly, cmd.Name) {
			continue
		}
		if !slices.ContainsFunc(onCollections, func(line string) bool { return strings.HasPrefix(line, cmd.Name+" ") }) {
			t.Errorf("%s has no example", cmd.Name)
		}
	}
}

// Deleting the value does not hide a failed read.
func TestReadErrorIsSticky(t *testing.T) {
	d := withLargeCollections(t)
	d.pageReads, d.failRead = 0, 1
	v := NewValue(Backing{Key: []byte("l"), Ring: d.ring, Sizes: d.sizes}, new(d.records["l"]), 0)
	_ = v.Preload()
	del(v, new(Reply))
	if op, err := v.Write(); op != nil || !errors.Is(err, node.ErrUnreachable) {
		t.Errorf("got %v, %v, want the read error", op, err)
	}
}
