package resp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// generator makes random commands on a few keys with one hash tag.
type generator struct{ *rand.Rand }

func (r generator) number(n int) string       { return fmt.Sprint(r.IntN(n)) }
func (r generator) index() string             { return fmt.Sprint(r.IntN(400) - 200) }
func (r generator) name() string              { return "m" + r.number(150) }
func (r generator) of(words ...string) string { return words[r.IntN(len(words))] }
func (r generator) key(kind string) string    { return "{k}" + kind + r.number(2) }
func (r generator) edge() string              { return r.of("-", "+", "["+r.name(), "("+r.name()) }

// repeated returns a command with arguments that come again and again.
func (r generator) repeated(most int, each func() []string, command ...string) []string {
	for range 1 + r.IntN(most) {
		command = append(command, each()...)
	}
	return command
}

func (r generator) command() []string {
	names := func() []string { return []string{r.name()} }
	fields := func() []string { return []string{r.name(), r.number(100)} }
	scores := func() []string { return []string{fmt.Sprint(r.IntN(20) - 5), r.name()} }
	equal := func() []string { return []string{"0", r.name()} }
	switch l, h, s, z := r.key("l"), r.key("h"), r.key("s"), r.key("z"); r.IntN(48) {
	case 0, 1, 2:
		return r.repeated(60, names, r.of("rpush", "lpush"), l)
	case 3:
		return []string{r.of("lpop", "rpop"), l, r.number(40)}
	case 4:
		return []string{"lrange", l, r.index(), r.index()}
	case 5:
		return []string{"ltrim", l, r.number(20), fmt.Sprint(-r.IntN(30))}
	case 6:
		return []string{"lrem", l, fmt.Sprint(r.IntN(7) - 3), r.name()}
	case 7:
		return []string{"linsert", l, r.of("before", "after"), r.name(), r.name()}
	case 8:
		return []string{"lpos", l, r.name(), "rank", r.of("1", "2", "-1", "-2"), "count", r.number(4), "maxlen", r.number(200)}
	case 9:
		return []string{"lset", l, r.index(), r.name()}
	case 10:
		return []string{"lindex", l, r.index()}
	case 11:
		return []string{"lmove", l, r.key("l"), r.of("left", "right"), r.of("left", "right")}
	case 12, 13, 14:
		return r.repeated(60, fields, "hset", h)
	case 15:
		return r.repeated(30, names, r.of("hdel", "hmget"), h)
	case 16:
		return []string{"hincrby", h, r.name(), r.number(5)}
	case 17:
		return []string{r.of("hgetall", "hlen"), h}
	case 18:
		return []string{"hsetnx", h, r.name(), r.number(9)}
	case 19, 20, 21:
		return r.repeated(60, names, "sadd", s)
	case 22:
		return r.repeated(40, names, r.of("srem", "smismember"), s)
	case 23:
		return []string{"smove", s, r.key("s"), r.name()}
	case 24:
		return []string{r.of("sunionstore", "sinterstore", "sdiffstore"), r.key("s"), s, r.key("s")}
	case 25:
		return []string{r.of("smembers", "scard"), s}
	case 26, 27, 28:
		return r.repeated(60, scores, "zadd", z)
	case 29:
		return r.repeated(30, scores, "zadd", z, r.of("nx", "xx", "gt", "lt"), "ch")
	case 30:
		return r.repeated(30, names, "zrem", z)
	case 31:
		return []string{r.of("zrank", "zrevrank", "zscore"), z, r.name()}
	case 32:
		return []string{"zrange", z, r.index(), r.index(), "withscores"}
	case 33:
		return []string{"zrangebyscore", z, "(" + r.number(16), r.number(16), "withscores", "limit", r.number(5), r.number(30)}
	case 34:
		return []string{"zrevrangebyscore", z, "+inf", r.number(16), "limit", r.number(5), r.number(30)}
	case 35:
		return []string{"zcount", z, r.number(9), "(" + r.number(16)}
	case 36:
		return []string{r.of("zpopmin", "zpopmax"), z, r.number(30)}
	case 37:
		return []string{r.of("zremrangebyscore", "zremrangebyrank"), z, r.number(16), r.number(30)}
	case 38:
		return []string{r.of("zunionstore", "zinterstore"), r.key("z"), "2", z, r.key("z")}
	case 39:
		return []string{"zrangestore", r.key("z"), z, r.number(10), r.number(90)}
	case 40, 41:
		return r.repeated(60, equal, "zadd", "{k}equal")
	case 42:
		return []string{r.of("zrangebylex", "zrevrangebylex"), "{k}equal", r.edge(), r.edge(), "limit", r.number(5), r.number(40)}
	case 43:
		return []string{r.of("zlexcount", "zremrangebylex"), "{k}equal", r.edge(), r.edge()}
	case 44:
		kind := r.of("l", "h", "s", "z")
		return []string{r.of("rename", "copy"), r.key(kind), r.key(kind)}
	case 45:
		return []string{r.of("del", "type"), r.of(l, h, s, z)}
	default:
		const script = `redis.call("rpush", KEYS[1], "a", "b")
			redis.call("zadd", KEYS[2], 3, ARGV[1])
			redis.call("sadd", KEYS[3], redis.call("zcard", KEYS[2]))
			return {redis.call("lpop", KEYS[1]), redis.call("scard", KEYS[3])}`
		return []string{"eval", script, "3", l, z, s, r.name()}
	}
}

// Clients cannot tell a large collection from a small one, but for the order of what has none.
func TestLargeLikeSmall(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		for seed := range testtier.Pick[uint64](1, 6) {
			r := generator{rand.New(rand.NewPCG(seed, 1))}
			large, small := smallPages(t).talk(t), start(t).direct(t)
			both := func(command ...string) {
				t.Helper()
				got, want := large.say(bulks(command...)), small.say(bulks(command...))
				if command[0] == "hgetall" || command[0] == "smembers" || command[0] == "exec" {
					got, want = inOrder(got), inOrder(want)
				}
				if got != want {
					t.Fatalf("seed %d: %q: got %s, want %s", seed, command, got, want)
				}
			}
			for range 400 {
				if r.IntN(10) > 0 {
					both(r.command()...)
					continue
				}
				both("multi")
				for range r.IntN(5) {
					both(r.command()...)
				}
				both("exec")
			}
		}
	})
}

func inOrder(reply string) string {
	words := strings.Fields(reply)
	slices.Sort(words)
	return strings.Join(words, " ")
}

// What is in a collection all the time comes in a scan, whatever comes and goes meanwhile.
func TestScanLarge(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := generator{rand.New(rand.NewPCG(1, 1))}
		c := smallPages(t).talk(t)
		stay := []string{"sadd", "{k}s"}
		for i := range 200 {
			stay = append(stay, fmt.Sprint("stays", i))
		}
		c.ask(stay...)
		for range testtier.Pick(3, 20) {
			seen, cursor := make(map[string]bool), "0"
			for first := true; first || cursor != "0"; first = false {
				words := strings.Fields(c.ask("sscan", "{k}s", cursor, "count", "7"))
				cursor = words[2]
				for _, word := range words {
					seen[word] = true
				}
				c.ask(r.repeated(50, func() []string { return []string{r.name()} }, r.of("sadd", "srem"), "{k}s")...)
			}
			for _, name := range stay[2:] {
				if !seen[name] {
					t.Fatalf("%s does not come", name)
				}
			}
		}
	})
}
