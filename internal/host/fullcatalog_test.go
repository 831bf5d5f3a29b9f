package host

import (
	"fmt"
	"slices"
	"strings"
	"testing"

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

// keyCases has at least one case for each command on keys. A word that starts with @ is a key of that case alone; see
// fixture. Every write changes its key.
const keyCases = `append @str x; bitcount @str; bitfield @str set u8 0 7; bitfield_ro @str get u8 0; bitop not @new @str
	bitpos @str 1; decr @str; decrby @str 2; digest @str; get @str; getbit @str 1; getdel @str; getex @str ex 1000
	getex @str persist; getrange @str 0 1; getset @str x; incr @str; incrby @str 2; incrbyfloat @str 0.5; mget @str
	mset @new x; msetnx @new x; psetex @new 100000 x; set @new x; setbit @str 99 1; setex @new 1000 x; setnx @new x
	setrange @str 9 x; strlen @str; substr @str 0 1
	copy @str @new; del @list @str; delex @str ifeq 1; delifeq @str 1; exists @str; expire @list 1000; expire @str 9999 gt
	expireat @str 9999999999; expiretime @str; memory usage @list; persist @str; pexpire @str 1000000
	pexpireat @str 9999999999999; pexpiretime @str; pttl @str; touch @str; ttl @str; type @str; unlink @hash
	rename @str @new; rename @list @new; rename @stream @str; renamenx @zset @new; rename @str @far; rename @hash @far
	dump @str; dump @stream; restore @new 0 PAYLOAD
	hdel @hash m1; hexists @hash m1; hget @hash m1; hgetall @hash; hincrby @hash n 1; hincrbyfloat @hash n 1; hkeys @hash
	hlen @hash; hmget @hash m1; hmset @hash n 1; hrandfield @hash; hscan @hash 0; hset @hash n 1; hsetnx @hash n 1
	hsetex @hash keepttl fields 1 n 1; hstrlen @hash m1; hvals @hash
	blmove @list @new left left 1; blmpop 1 1 @list left; blpop @list 1; brpop @list 1; brpoplpush @list @new 1
	lindex @list 0; linsert @list before m1 x; llen @list; lmove @list @new left left; lmpop 1 @list left; lpop @list 2
	lpos @list m1; lpush @list x; lpushx @list x; lrange @list 0 1; lrem @list 0 m1; lset @list 0 x; ltrim @list 1 -2
	rpop @list; rpoplpush @list @new; rpush @list x; rpushx @list x
	sadd @set x; scard @set; sdiff @set @new; sdiffstore @new @set; sinter @set; sintercard 1 @set; sinterstore @new @set
	sismember @set m1; smembers @set; smismember @set m1; smove @set @new m1; spop @set; srandmember @set; srem @set m1
	sscan @set 0; sunion @set; sunionstore @new @set
	bzmpop 1 1 @zset min; bzpopmax @zset 1; bzpopmin @zset 1; zadd @zset 1 x; zcard @zset; zcount @zset 0 1; zdiff 1 @zset
	zdiffstore @new 1 @zset; zincrby @zset 1 x; zinter 1 @zset; zintercard 1 @zset; zinterstore @new 1 @zset
	zlexcount @zset - +; zmpop 1 @zset min; zmscore @zset m1; zpopmax @zset; zpopmin @zset; zrandmember @zset
	zrange @zset 0 1; zrangebylex @zset - +; zrangebyscore @zset 0 1; zrangestore @new @zset 0 1; zrank @zset m1
	zrem @zset m1; zremrangebylex @zset [m1 [m2; zremrangebyrank @zset 0 1; zremrangebyscore @zset 0 0
	zrevrange @zset 0 1; zrevrangebylex @zset + -; zrevrangebyscore @zset 1 0; zrevrank @zset m1; zscan @zset 0
	zscore @zset m1; zunion 1 @zset; zunionstore @new 1 @zset
	pfadd @hll x; pfcount @hll; pfmerge @new @hll
	xack @stream g 1-1; xadd @stream * f v; xautoclaim @stream g other 0 0; xclaim @stream g other 0 1-1; xdel @stream 1-2
	xgroup create @stream h 0; xgroup createconsumer @stream g other; xgroup delconsumer @stream g c
	xgroup destroy @stream g; xgroup setid @stream g 0; xinfo consumers @stream g; xinfo groups @stream
	xinfo stream @stream; xlen @stream; xpending @stream g; xrange @stream - +; xread streams @stream 0
	xreadgroup group g other streams @stream >; xreadgroup group g c streams @stream 0; xrevrange @stream + -
	xreadgroup group g c block 1000 noack streams @stream >; xsetid @stream 9-9; xtrim @stream maxlen 1`

// otherCases has a case for each remaining command. Some of them fail for reasons that have nothing to do with space.
const otherCases = `acl whoami; asking; auth x; bgsave; client getname; client id; client info; client kill id 0; client list
	client no-evict on; client no-touch on; client reply on; client setinfo lib-name x; client setname x
	client caching yes; client tracking off; cluster countkeysinslot 1; cluster getkeysinslot 1 1; cluster info; cluster keyslot k
	cluster myid; cluster nodes; cluster shards; cluster slots; command count; command docs get; command getkeys get k
	command info get; command list; config get maxmemory; config resetstat; config set x y; dbsize; discard; echo x
	eval return 0; eval_ro return 0; evalsha x 0; evalsha_ro x 0; exec; function flush; hello; info; keys none; lastsave
	latency latest; latency reset; module list; multi; ping; psubscribe c; publish c x; pubsub channels; pubsub numpat
	pubsub numsub; pubsub shardchannels; pubsub shardnumsub; punsubscribe; quit; randomkey; readonly; readwrite; reset
	role; save; scan 0; script exists x; script flush; script kill; script load return; select 1; slowlog get; slowlog len
	slowlog reset; spublish c x; ssubscribe c; subscribe c; sunsubscribe; time; unsubscribe; unwatch; wait 0 0; watch k
	flushdb; flushall`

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
	for _, words := range parseCases(keyCases + ";" + otherCases) {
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
			for _, words := range parseCases(keyCases) {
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
			for _, words := range parseCases(otherCases) {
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
