package host

import (
	"bufio"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chordkv/chord/internal/testutil/commandcases"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/netcost"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// These tests pin the round trips and bytes between three servers. The client is next to the first server.

// distantRing is the ring of such a test.
type distantRing struct {
	*netcost.Table
	t     *testing.T
	first *process
	shard int // a single-shard database that the first server owns
	names int // how many numbers have been used in the names of keys
}

func distantHosts() []memnet.Host {
	return []memnet.Host{memnet.Server(0), memnet.Server(1), memnet.Server(2)}
}

func startDistantRing(t *testing.T, pins string) *distantRing {
	return startRingOn(t, netcost.Open(t, "testdata/roundtrips/"+pins, distantHosts()...))
}

// startRingOn starts a ring on the distantHosts. The table may be nil.
func startRingOn(t *testing.T, table *netcost.Table) *distantRing {
	var cfgs []Config
	for _, h := range distantHosts() {
		cfg := inMemory()
		cfg.Listen, cfg.Resp, cfg.Memcached = h.Addr(), h.Addr(), h.Addr()
		cfg.VNodes, cfg.AllowFlush, cfg.MaxMemory = DefaultConfig().VNodes, true, 1<<30
		cfgs = append(cfgs, cfg)
	}
	r := &distantRing{Table: table, t: t, shard: door.Databases, names: 100_000}
	cryptotest.SetGlobalRandom(t, 1) // the costs depend on the server IDs
	servers := runRing(t, cfgs, Options{})
	time.Sleep(time.Minute) // maintenance is more frequent in a new ring
	for _, p := range servers {
		if _, err := p.core.Serve(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(door.DatabasePrefix(r.shard))}); err == nil {
			r.first = p
		}
	}
	return r
}

func doorOf(p *process, setting string) *Door {
	return p.Doors()[slices.IndexFunc(p.Doors(), func(d *Door) bool { return d.Setting == setting })]
}

func (r *distantRing) dial(db int) *redisClient {
	c := newRedisClient(r.t, visit(r.t, doorOf(r.first, "resp")))
	c.must("SELECT", db)
	return c
}

// pipeline sends commands together, and returns the first reply that is an error.
func (c *redisClient) pipeline(commands [][]string) (failure string) {
	var request []byte
	for _, words := range commands {
		request = appendCommand(request, anys(words)...)
	}
	if _, err := c.c.Write(request); err != nil {
		c.t.Fatal(err)
	}
	for range commands {
		if reply := c.reply(); failure == "" && strings.HasPrefix(reply, "-") {
			failure = reply
		}
	}
	return failure
}

// checkPipeline measures commands on a new connection. They must succeed.
func (r *distantRing) checkPipeline(name string, db int, commands func() [][]string) {
	r.Check(name, func() func() {
		c, list := r.dial(db), commands()
		return func() {
			defer c.c.Close()
			if failure := c.pipeline(list); failure != "" {
				r.t.Errorf("%s: %s", name, failure)
			}
		}
	})
}

// repeat repeats a text, in which # stands for the number of the repetition.
func repeat(n int, text string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString(strings.ReplaceAll(text, "#", fmt.Sprint(i)))
	}
	return b.String()
}

// fresh replaces % with a new number. A record remembers its recent writes, so each trial must write its own keys.
func (r *distantRing) fresh() *strings.Replacer {
	r.names++
	return strings.NewReplacer("%", fmt.Sprint(r.names))
}

// instances returns n commands for a case of commandcases.Keys, each with a hash tag of its own, and creates their keys from
// payloads.
func (r *distantRing) instances(c *redisClient, words []string, n int, payloads map[string]string) (commands [][]string) {
	var restores [][]string
	for range n {
		r.names++
		command := slices.Clone(words)
		for i, word := range words {
			switch {
			case word == "PAYLOAD":
				command[i] = payloads["@str"]
			case word == "@far":
				command[i] = fmt.Sprint("far", r.names)
			case word[0] == '@':
				command[i] = fmt.Sprintf("{%d}%s", r.names, word[1:])
			}
			if payload, ok := payloads[word]; ok {
				restores = append(restores, []string{"restore", command[i], map[bool]string{true: "5000000", false: "0"}[word == "@str"], payload})
			}
		}
		commands = append(commands, command)
	}
	if failure := c.pipeline(restores); failure != "" {
		r.t.Fatal(failure)
	}
	return commands
}

// Each command on keys, alone and in a pipeline. TestEveryCommandHasAFullStoreCase checks that none is missing.
func TestRoundTripsOfKeyCommands(t *testing.T) {
	ways := []struct {
		name     string
		db, many int
	}{{"alone", door.Databases, 1}, {"pipelined", door.Databases, 100}, {"spread", 0, 100}}
	for _, way := range ways[:testtier.Pick(1, 3)] {
		memnet.Run(t, way.name, func(t *testing.T) {
			r := startDistantRing(t, "keys-"+way.name+".txt")
			c, payloads := r.dial(way.db), make(map[string]string)
			for _, kind := range strings.Fields("@str @hll @list @set @hash @zset @stream") {
				payloads[kind] = c.must("DUMP", fixture(c, []string{kind}, 0, nil)[0])
			}
			for _, words := range parseCases(commandcases.Keys) {
				r.checkPipeline(fmt.Sprint(way.many, " x ", strings.Join(words, " ")), way.db, func() [][]string {
					return r.instances(c, words, way.many, payloads)
				})
			}
		})
	}
}

// The other commands of the catalog, some of which reply with an error here.
func TestRoundTripsOfOtherCommands(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startDistantRing(t, "other.txt")
		for _, words := range parseCases(commandcases.Others) {
			counts := testtier.Pick([]int{20}, []int{1, 20})
			if words[0] == "quit" {
				counts = []int{1}
			}
			for _, n := range counts {
				r.Check(fmt.Sprint(n, " x ", strings.Join(words, " ")), func() func() {
					c := r.dial(r.shard)
					return func() {
						c.pipeline(slices.Repeat([][]string{words}, n))
						c.c.Close()
					}
				})
			}
		}
	})
}

// Long pipelines, long commands and scans, among 1,000 strings and 1,000 hashes.
func TestRoundTripsOfPipelines(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startDistantRing(t, "pipelines.txt")
		for _, db := range []int{0, r.shard} {
			if failure := r.dial(db).pipeline(parseCases(repeat(1000, "set k# value;hset h# f value;"))); failure != "" {
				t.Fatal(failure)
			}
			check := func(name, commands string) {
				r.checkPipeline(fmt.Sprintf("database %d: %s", db, name), db, func() [][]string { return parseCases(r.fresh().Replace(commands)) })
			}
			for _, test := range []struct {
				n        int
				commands string
			}{
				{1000, "get k#"},
				{1000, "hgetall h#"},
				{100, "multi;pttl k#;get k#;exec"},
				{1, "scan 0"},
				{1, "scan 0 count 1000"},
				{1, "scan 0 match *none"},
				{1, "keys *77"},
				{100, "sunion s# t#"},
				{1000, "set %k# value"},
				{1000, "hset %h# f value"},
				{100, "set %k# value;get k#"},
				{100, "set {t}%k value;del {t}%k"},
				{1, "multi;incr {t}%a;incr {t}%b;exec"},
				{10, "multi;incr {t}%a;incr {t}%b;exec"},
				{1000, "multi;incr {t}%a;incr {t}%b;exec"},
				{100, "multi;incr {#}%a;incr {#}%b;publish c m;exec"},
				{100, "eval redis.call('incr',KEYS[1])redis.call('incr',KEYS[2]) 2 {t}%a {t}%b"},
				{100, fmt.Sprintf("select %d;hincrby h f 1;select %d;hincrby h f 1", db+1, db)},
				{100, fmt.Sprintf("select %d;hincrby {t}%%h# f 1", db)},
				{100, fmt.Sprintf("select %d;get k#;select %d;get k#", db+1, db)},
			} {
				check(fmt.Sprint(test.n, " x ", test.commands), repeat(test.n, test.commands+";"))
			}
			for _, command := range []string{"mget k#", "exists k#", "mset %k# value"} {
				name, each, _ := strings.Cut(command, " ")
				check(name+" of 1000 keys", name+repeat(1000, " "+each))
			}
		}
	})
}

// A live migration with one stream for each database takes as few round trips as a single pipeline.
func TestRoundTripsOfMigration(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startDistantRing(t, "migration.txt")
		r.Check("4 databases: 250 x hincrby %h# f 1", func() func() {
			commands := parseCases(r.fresh().Replace(repeat(250, "hincrby %h# f 1;")))
			clients := []*redisClient{r.dial(r.shard), r.dial(r.shard + 1), r.dial(r.shard + 2), r.dial(r.shard + 3)}
			return func() {
				var streams sync.WaitGroup
				for _, c := range clients {
					streams.Go(func() {
						if failure := c.pipeline(commands); failure != "" {
							t.Error(failure)
						}
					})
				}
				streams.Wait()
			}
		})
	})
}

func TestRoundTripsOfMemcached(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r := startDistantRing(t, "memcached.txt")
		check := func(name string, keys int, commands string) {
			r.Check(name, func() func() {
				c := visit(t, doorOf(r.first, "memcached"))
				in, names := bufio.NewReader(c), r.fresh()
				send := func(commands string) {
					fmt.Fprint(c, strings.ReplaceAll(names.Replace(commands)+"mn|", "|", "\r\n"))
					for line := ""; line != "MN\r\n"; {
						var err error
						if line, err = in.ReadString('\n'); err != nil || strings.Contains(line, "ERROR") {
							t.Fatalf("%s: got %q, %v", name, line, err)
						}
					}
				}
				send(repeat(keys, "set {#}% 0 0 1|7|"))
				return func() { send(commands) }
			})
		}
		check("flush_all of 100 keys", 100, "flush_all|")
		for command := range strings.SplitSeq("get {#}%;gets {#}%;get {0}%;gat 900 {#}%;gats 900 {#}%;touch {#}% 900;set {#}% 0 0 1|1;add {#}% 0 0 1|1;"+
			"replace {#}% 0 0 1|1;append {#}% 0 0 1|1;prepend {#}% 0 0 1|1;cas {#}% 0 0 1 1|1;incr {#}% 1;decr {#}% 1;delete {#}%;set {0}% 0 0 1|1;"+
			"mg {#}% v;mg {#}% v T900;ms {#}% 1|1;md {#}%;ma {#}%;version", ";") {
			for _, n := range []int{1, 100} {
				check(fmt.Sprint(n, " x ", command), n, repeat(n, command+"|"))
			}
		}
		check("1000 x get {#}%", 1000, repeat(1000, "get {#}%|"))
		check("get of 1000 keys", 1000, "get"+repeat(1000, " {#}%")+"|")
	})
}
