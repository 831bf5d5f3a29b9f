package host

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/commandcases"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// denyOOM lists those of our commands that have the flag denyoom in the COMMAND reply of Redis 8.8.
var denyOOM = strings.Fields(`append bitfield bitop blmove brpoplpush copy decr decrby getset hincrby hincrbyfloat hmset
	hset hsetex hsetnx incr incrby incrbyfloat linsert lmove lpush lpushx lset mset msetnx pfadd pfmerge psetex psubscribe
	restore rpoplpush rpush rpushx sadd sdiffstore set setbit setex setnx setrange sinterstore ssubscribe subscribe sunionstore
	xadd xgroup|create xgroup|createconsumer xsetid zadd zdiffstore zincrby zinterstore zrangestore zunionstore`)

// servedAnyway lists the commands of denyOOM that add no data to our store.
var servedAnyway = strings.Fields("blmove brpoplpush lmove rpoplpush psubscribe ssubscribe subscribe")

func parseCases(text string) (cases [][]string) {
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ';' || r == '\n' }) {
		cases = append(cases, strings.Fields(line))
	}
	return cases
}

func anys(words []string) (args []any) {
	for _, w := range words {
		args = append(args, w)
	}
	return args
}

// fixture creates the keys of a case under a hash tag, and returns the command. A padding makes collections large.
func fixture(c *redisClient, words []string, tag int, padding []string) []string {
	words = slices.Clone(words)
	for i, word := range words {
		if word == "PAYLOAD" {
			words[i] = "\x00\xc0\n\n\x00n\x9fWE\x0e\xaec\xbb" // the string 10
		}
		kind, isKey := strings.CutPrefix(word, "@")
		if !isKey {
			continue
		}
		key := fmt.Sprintf("{%d}%s", tag, kind)
		members := append([]string{"m1", "m2", "m3"}, padding...)
		create := func(command string, each func(member string) []any) {
			args := []any{command, key}
			for _, m := range members {
				args = append(args, each(m)...)
			}
			c.must(args...)
		}
		switch kind {
		case "far":
			key = fmt.Sprint("far", tag)
		case "str":
			c.must("SET", key, 1, "EX", 1000)
		case "hll":
			c.must("PFADD", key, 1)
		case "list":
			create("RPUSH", func(m string) []any { return []any{m} })
		case "set":
			create("SADD", func(m string) []any { return []any{m} })
		case "hash":
			create("HSET", func(m string) []any { return []any{m, 1} })
		case "zset":
			create("ZADD", func(m string) []any { return []any{0, m} })
		case "stream":
			for n, m := range members {
				c.must("XADD", key, fmt.Sprint("1-", n+1), "f", m)
			}
			c.must("XGROUP", "CREATE", key, "g", 0)
			c.must("XREADGROUP", "GROUP", "g", "c", "COUNT", 1, "STREAMS", key, ">")
		}
		words[i] = key
	}
	return words
}

// catalog returns the names of all commands and subcommands, except those that only group or describe subcommands.
func catalog(c *redisClient) []string {
	all := strings.Fields(c.do("COMMAND", "LIST"))
	return slices.DeleteFunc(slices.Clone(all), func(name string) bool {
		return strings.HasSuffix(name, "|help") || slices.Contains(all, name+"|help")
	})
}

// nameIn returns the catalog's name for the command of a case.
func nameIn(names, words []string) string {
	if len(words) > 1 && slices.Contains(names, words[0]+"|"+words[1]) {
		return words[0] + "|" + words[1]
	}
	return words[0]
}

func TestEveryCommandHasAFullStoreCase(t *testing.T) {
	memnet.Bubble(t, testEveryCommandHasAFullStoreCase)
}

func testEveryCommandHasAFullStoreCase(t *testing.T) {
	c := startLimited(t, 1, 0, "")[0].client
	names, covered := catalog(c), make(map[string]bool)
	for _, words := range parseCases(commandcases.Keys + ";" + commandcases.Others) {
		covered[nameIn(names, words)] = true
	}
	for _, name := range names {
		if !covered[name] {
			t.Errorf("%s has no case", name)
		}
		flags := strings.Fields(c.do("COMMAND", "INFO", name))
		if want := slices.Contains(denyOOM, name); slices.Contains(flags, "+write") && slices.Contains(flags, "+denyoom") != want {
			t.Errorf("%s: the flag denyoom must be %v, as in Redis", name, want)
		}
	}
}

// A full store and a full quota serve every command that Redis serves at maxmemory, and reject the others.
func TestCatalogWhenFull(t *testing.T) {
	mebibytes := testtier.Pick(2, 12)
	for _, limit := range []struct {
		name      string
		maxMemory int
		evict     string
	}{{"store", mebibytes << 20, ""}, {"quota", 0, fmt.Sprintf("0=%dMiB,noeviction", mebibytes)}} {
		memnet.Run(t, limit.name, func(t *testing.T) {
			s := startLimited(t, 1, limit.maxMemory, limit.evict)[0]
			c, names := s.client, catalog(s.client)
			paddings := [][]string{nil}
			if testtier.Full() {
				paddings = append(paddings, []string{strings.Repeat("x", 9000), strings.Repeat("y", 9000), strings.Repeat("z", 9000)})
			}
			var runs []func()
			for _, words := range parseCases(commandcases.Keys) {
				name := nameIn(names, words)
				rejected := slices.Contains(denyOOM, name) && !slices.Contains(servedAnyway, name)
				for _, padding := range paddings {
					for _, way := range []string{"alone", "transaction", "script"} {
						onlyAlone := slices.Contains(words, "@far") || slices.Contains(words, "block")
						if way != "alone" && (onlyAlone || padding != nil) {
							continue
						}
						command := fixture(c, words, len(runs), padding)
						runs = append(runs, func() {
							got := runAs(c, way, command)
							failed := strings.HasPrefix(got, "-") && got != "-1"
							if failed != rejected || failed && !strings.HasPrefix(got, "-OOM") {
								t.Errorf("%s, %s, large %v: got %.100q, want OOM to be %v", words, way, padding != nil, got, rejected)
							}
						})
					}
				}
			}
			for _, run := range runs {
				s.fill()
				run()
			}
			for _, words := range parseCases(commandcases.Others) {
				if words[0] != "flushall" { // FLUSHDB has just emptied the store
					s.fill()
				}
				if got := s.dial().do(anys(words)...); strings.HasPrefix(got, "-OOM") {
					t.Errorf("%s: %s", words, got)
				}
			}
		})
	}
}

// runAs runs a command alone, in a transaction or in a script. The last two also read another key of its hash tag.
func runAs(c *redisClient, way string, command []string) string {
	key := command[slices.IndexFunc(command, func(word string) bool { return word[0] == '{' })]
	switch way {
	case "transaction":
		c.do("MULTI")
		c.do(anys(command)...)
		c.do("EXISTS", key+"other")
		return strings.Replace(c.do("EXEC"), "EXECABORT Transaction discarded because of: ", "", 1)
	case "script":
		const script = "redis.call('exists', KEYS[1]); return redis.call(unpack(ARGV))"
		return c.do(append([]any{"EVAL", script, 1, key + "other"}, anys(command)...)...)
	}
	return c.do(anys(command)...)
}
