package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// single returns a connection to the stand-alone port.
func (d *Door) single(t *testing.T) talk { return d.connect(t, d.SingleSession) }

func TestSingleShardUsesAnyKeysTogether(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		selected := d.talk(t)
		selected.ask("select", "31")
		for _, c := range []talk{d.single(t), selected} {
			c.steps([][2]string{
				{"rpush a 1 2 3 4", ":4"},
				{"lmove a {x}b left right", "$1 1"},
				{"blmove a {y}c left right 0", "$1 2"},
				{"brpop none a 0", "*2 $1 a $1 4"},
				{"xadd s 1-1 f v\r\nxread block 1 streams none {x}s s 0 0 1-1", "$3 1-1 *-1"},
				{"msetnx k 1 {z}l 2", ":1"},
				{"rename k m", "+OK"},
				{"mget k {z}l m", "*3 $-1 $1 2 $1 1"},
				{`eval "return redis.call('incr', KEYS[1]) + redis.call('incr', 'other')" 2 m {z}l`, ":3"},
				{`eval "return redis.call('incr', 'm') + redis.call('incr', '{z}l')" 0`, ":6"},
				{"watch m {x}b", "+OK"},
			}...)
			c.exec("incr n; eval 'return 7' 0; client getname; blpop none a 0; del m {x}b", "*5 :1 :7 $-1 *2 $1 a $1 3 :2")
		}
	})
}

func TestSingleShardWatch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c, other := d.single(t), d.single(t)
		c.ask("mset", "watched", "1", "unrelated", "1")
		c.ask("watch", "watched", "absent")
		other.ask("incr", "unrelated")
		other.exec("get watched; get absent; incr unrelated", "*3 $1 1 $-1 :3")
		c.exec("incr a; client getname; incr watched", "*3 :1 $-1 :2")

		c.ask("watch", "watched", "absent")
		other.ask("set", "absent", "1")
		c.exec("incr a; info cluster; incr b", "*-1")
		c.want("*2 $1 1 $-1", "mget", "a", "b")

		c.steps([2]string{"watch a\r\nselect 1\r\nwatch b", "+OK +OK -" + string(errTwoDatabases)})
		c.exec("incr a", "-"+string(errTwoDatabases))
		c.ask("watch", "a")
		c.exec("incr a; flushdb", "-ERR 'flushdb' is not supported in a transaction with WATCH")
		c.want("$-1", "get", "a")
	})
}

// reversed is a ring that runs the operations of a batch from last to first, as it may if their keys differ. It calls
// after when each one has ended.
type reversed struct {
	door.Ring
	after func()
}

func (r reversed) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	answers := make([]node.Answer, len(ops))
	for i, op := range slices.Backward(ops) {
		answers[i].Result, answers[i].Err = r.Do(ctx, op)
		r.after()
	}
	return answers
}

// No client sees the effect of a command without those of the commands that were pipelined before it.
func TestSingleShardPipelineKeepsOrder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		worker := newDoor(t, p, Config{}).single(t)
		check := func() {
			if worker.ask("exists", "job") == ":0" && worker.ask("exists", "next") == ":1" {
				t.Error("the second write is visible before the first")
			}
		}
		producer := newDoor(t, p, Config{Keys: localKeys(reversed{p, check})}).single(t)
		for _, pipeline := range []string{"set job v\r\nincr next", "hset job f v\r\nlpush next job", "mset job v next v"} {
			producer.say(pipeline + "\r\n")
			worker.want(":2", "del", "job", "next")
		}
	})
}

// A pop from several keys sees them at one moment, so it never takes a job of low priority while an urgent one waits.
func TestSingleShardPopKeepsPriority(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		worker := doors[0].single(t)
		worker.ask("rpush", "low", "job")
		// At every moment, one of the first two lists has a job.
		const swap = "return redis.call('lmove', 'a', 'b', 'left', 'left') or redis.call('lmove', 'b', 'a', 'left', 'left')"
		whileWriting(t, doors, func(c talk, _ int) {
			c.ask("select", "16")
			c.ask("eval", swap, "1", "a")
		}, func() {
			for range 4 {
				worker.ask("rpush", "a", "job")
				if got := worker.ask("brpop", "a", "b", "low", "0"); strings.Contains(got, "low") {
					t.Errorf("got %s", got)
				}
			}
		})
	})
}

// A transaction may be larger than any single record.
func TestSingleShardLargeTransaction(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, value := start(t).single(t), strings.Repeat("v", 800_000)
		for _, request := range []string{
			"multi\r\n" + bulks("set", "a", value) + bulks("set", "b", value) + bulks("set", "c", value) + "exec\r\n",
			bulks("mset", "a", value, "b", value, "c", value),
			bulks("eval", "for _, k in ipairs{'a', 'b', 'c'} do redis.call('set', k, ARGV[1]) end", "0", value),
		} {
			c.say(request)
			c.steps([2]string{"strlen a\r\nstrlen b\r\nstrlen c\r\ndel a b c", ":800000 :800000 :800000 :3"})
		}
	})
}

func TestStandalonePort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c, plain, cluster := d.single(t), d.talk(t), d.connect(t, d.ClusterSession)
		c.steps([][2]string{
			{"config get databases", "*2 $9 databases $2 16"},
			{"config get cluster-enabled", "*2 $15 cluster-enabled $2 no"},
			{"select 16", "-ERR DB index is out of range"},
			{"cluster slots", "-" + string(errNoCluster)},
			{"cluster keyslot k", "-" + string(errNoCluster)},
			{"readonly", "-" + string(errNoCluster)},
			{"set k first\r\nselect 3\r\nset k fourth", "+OK +OK +OK"},
		}...)
		plain.steps([][2]string{
			{"config get databases", "*2 $9 databases $2 32"},
			{"get k\r\nset k ordinary\r\nselect 16\r\nget k\r\nselect 19\r\nget k", "$-1 +OK +OK $5 first +OK $6 fourth"},
		}...)
		cluster.want("-ERR SELECT is not allowed in cluster mode", "select", "16")
		for _, test := range []struct {
			c                    talk
			command, has, hasNot string
		}{
			{c, "hello", "standalone", "cluster"},
			{c, "info cluster", "cluster_enabled:0", ":1"},
			{c, "info keyspace", "db0:keys=1,expires=0,avg_ttl=0 db3:keys=1,", "db19"},
			{plain, "info keyspace", "db16:keys=1,expires=0,avg_ttl=0 db19:keys=1,", "db3"},
			{c, "client list", " db=3 ", " db=19 "},
			{plain, "client info", " db=19 ", " db=3 "},
		} {
			if got := test.c.say(test.command + "\r\n"); !strings.Contains(got, test.has) || strings.Contains(got, test.hasNot) {
				t.Errorf("%s: got %s, want %q but not %q", test.command, got, test.has, test.hasNot)
			}
		}
		c.steps([2]string{"reset\r\nget k", "+RESET $5 first"})
	})
}

// FLUSHALL clears the databases of its own port.
func TestFlushAllByPort(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		plain := d.talk(t)
		for _, test := range []struct {
			c             talk
			command, left string
		}{
			{d.single(t), "flushdb", "1101"},
			{d.single(t), "flushall", "1100"},
			{d.connect(t, d.ClusterSession), "flushall", "0011"},
			{d.talk(t), "flushall", "0000"},
		} {
			databases := []string{"0", "15", "16", "31"}
			for _, db := range databases {
				plain.steps([2]string{"select " + db + "\r\nset k v", "+OK +OK"})
			}
			test.c.ask(test.command)
			for i, db := range databases {
				plain.steps([2]string{"select " + db + "\r\nexists k", "+OK :" + test.left[i:i+1]})
			}
		}
	})
}

// Both ports share their channels, but each has its own database numbers in keyspace notifications.
func TestStandaloneEvents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var singles, plains []listener
		var writer listener
		for _, p := range startRing(t, 2) { // one of the two servers gets the notifications from the other
			d := newDoor(t, p, Config{Channels: p.Channels})
			singles, plains = append(singles, openPort(t, d.SingleSession)()), append(plains, openPort(t, d.Session)())
			writer = openPort(t, d.Session)()
		}
		for _, c := range slices.Concat(plains, singles) {
			c.say("psubscribe __keyevent* news", "*3 $10 psubscribe $11 __keyevent* :1 *3 $10 psubscribe $4 news :2")
		}
		heard := func(all []listener, db int, key string) {
			t.Helper()
			channel := fmt.Sprintf("__keyevent@%d__:del", db)
			for _, c := range all {
				c.hears("del", fmt.Sprintf("*4 $8 pmessage $11 __keyevent* $%d %s $1 %s", len(channel), channel, key))
			}
		}
		writer.say("select 1\r\nset a v\r\ndel a", "+OK +OK :1")
		heard(plains, 1, "a")
		writer.say("select 17\r\nset b v", "+OK +OK")
		writer.say("del b", ":1")
		heard(plains, 17, "b")
		heard(singles, 1, "b")
		writer.say("publish news x", ":4")
		for _, c := range slices.Concat(plains, singles) {
			c.hears("publish", "*4 $8 pmessage $4 news $4 news $1 x")
		}
	})
}

func TestSingleShardNeedsSlots(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		p.Core.SetPlacement(ring.BySHA256)
		d := newDoor(t, p, Config{})
		d.talk(t).steps([2]string{"select 16\r\nset k v", "-" + string(errNoShards) + " +OK"})
		for _, command := range []string{"get k", "set k v", "eval 'return 1' 0", "keys *", "watch k", "blpop k 0"} {
			d.single(t).steps([2]string{command + "\r\nping", "-" + string(errNoShards) + " +PONG"})
		}
	})
}

func TestSingleShardNeedsUpgrade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, old := start(t), []string{"a:1", "b:1"}
		var upgraded atomic.Bool
		d.cfg.Programs, d.cfg.OldServers = upgraded.Load, func() []string { return old }
		const refused = "-ERR single-shard databases cannot be used until every server is upgraded; "
		c := d.single(t)
		d.talk(t).want(refused+"the servers a:1, b:1 are too old", "select", "16")
		old = old[1:]
		c.want(refused+"the server b:1 is too old", "set", "k", "v")

		old = nil // as in a new ring
		if got := c.sendWithin(time.Second, "set k v"); !strings.HasPrefix(got, "-UNAVAILABLE") {
			t.Errorf("while the releases are unknown: got %s", got)
		}
		time.AfterFunc(time.Second, func() { upgraded.Store(true) })
		if err := d.checkShards(context.Background()); err != nil {
			t.Errorf("did not wait for the releases: %v", err)
		}
		c.want(":1", "incr", "k")
	})
}

// Scripts of some libraries read the version from INFO to choose their commands.
func TestScriptsCallInfo(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		const field = "redis.call('incr', 'k') return {string.match(redis.call('info', 'all'), ARGV[1] .. ':(%S+)')}"
		for enabled, c := range []talk{d.single(t), d.talk(t)} {
			c.want("*1 $5 "+redisVersion, "eval", field, "0", "redis_version")
			c.want(fmt.Sprint("*1 $1 ", enabled), "eval", field, "0", "cluster_enabled")
			c.want("*0", "eval", field, "0", "db0")
		}
	})
}

func TestWatchReadsItsKeysInOneBatch(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := start(t)
		c, other := d.single(t), d.single(t)
		c.ask("watch", "a")
		other.ask("set", "a", "1")
		counted := &batchCounter{Ring: d.keys.Ring}
		d.keys.Ring = counted
		c.ask("watch", "b", "a", "c", "b", "d")
		if want := []int{3}; !slices.Equal(counted.sizes, want) {
			t.Errorf("WATCH sent batches of %v keys, want %v", counted.sizes, want)
		}
		d.keys.Ring = counted.Ring
		c.ask("watch", "a")
		c.exec("incr b", "*-1") // the first WATCH of a counts
	})
}

// batchCounter is a ring that records the sizes of its batches.
type batchCounter struct {
	door.Ring
	sizes []int
}

func (r *batchCounter) DoBatch(ctx context.Context, ops []node.Op) []node.Answer {
	r.sizes = append(r.sizes, len(ops))
	answers := make([]node.Answer, len(ops))
	for i, op := range ops {
		answers[i].Index = i
		answers[i].Result, answers[i].Err = r.Do(ctx, op)
	}
	return answers
}
