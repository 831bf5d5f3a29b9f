package resp

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/follow"
)

// inBothDatabases runs a test for a tracking client on each of three servers, in an ordinary and in a single-shard
// database, which is empty. The other client uses the next server.
func inBothDatabases(t *testing.T, mode string, test func(c, other listener)) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, startRing(t, 3))
		for i := range enter {
			for _, db := range []int{i, 16 + i} {
				c, other := enter[i]().tracking(mode), enter[(i+1)%len(enter)]()
				c.say(fmt.Sprint("select ", db), "+OK")
				other.say(fmt.Sprint("select ", db), "+OK")
				test(c, other)
				c.Close()
			}
		}
	})
}

// delayFeed makes the feed pause, as it does after each batch. No virtual time passes while commands run, so their
// replies would then overtake it.
func (c listener) delayFeed() {
	c.t.Helper()
	time.Sleep(10 * time.Millisecond)
	c.say("set {t}unrelated v", "+OK")
	synctest.Wait()
}

// Specification: "Within one hash tag or single-shard database, invalidations precede later replies."
func TestInvalidationsPrecedeLaterReplies(t *testing.T) {
	inBothDatabases(t, "", func(c, other listener) {
		other.say("set {t}n 0\r\nrpush {t}tokens x", "+OK :1")
		time.Sleep(time.Second)
		for _, later := range [][2]string{
			{"set {t}lock v nx", "+OK"},
			{"set {t}lock v nx", "_"},
			{"get {t}flag", "_"},
			{"watch {t}n\r\nunwatch", "+OK +OK"},
			{"multi\r\ndel {t}lock\r\nexec", "+OK +QUEUED *1 :1"},
			{`eval "return 1" 1 {t}lock`, ":1"},
			{"blpop {t}tokens 0", "*2 $9 {t}tokens $1 x"},
		} {
			c.say("exists {t}n", ":1")
			other.delayFeed()
			other.say("set {t}n 1", "+OK")
			c.say(later[0], invalidated("{t}n")+" "+later[1])
		}

		c.say("exists {t}n", ":1")
		other.delayFeed()
		other.say("set {t}n 1", "+OK")
		c.say("watch {t}guard", invalidated("{t}guard")+" "+invalidated("{t}n")+" +OK")

		c.say("exists {t}n\r\nblpop {t}tokens 0", ":1")
		other.delayFeed()
		other.say("set {t}n 2", "+OK")
		other.say("rpush {t}tokens y", ":1")
		c.hears("a blocked pop", invalidated("{t}n")+" *2 $9 {t}tokens $1 y")
	})
}

// Nothing in the tag is cached before the pipeline.
func TestPipelinedReadIsInvalidatedFirst(t *testing.T) {
	inBothDatabases(t, "optin", func(c, other listener) {
		c.say("client caching yes\r\nget {t}n\r\nxread block 0 streams {t}s 0", "+OK _")
		other.delayFeed()
		other.say("set {t}n 1", "+OK")
		other.say("xadd {t}s 1 f v", "$3 1-0")
		c.hears("a blocked read", invalidated("{t}n")+" %1 $4 {t}s *1 *2 $3 1-0 *2 $1 f $1 v")
	})
	duringWatch(t, "get {t}n\r\nwatch {t}guard", invalidated("{t}guard")+" "+invalidated("{t}n")+" _ "+invalidated("{t}n")+" +OK",
		func(_, other listener) {
			other.delayFeed()
			other.say("set {t}n 1", "+OK")
		})
}

// duringWatch sends a tracking client's request, and calls meanwhile just before WATCH reads {t}guard.
func duringWatch(t *testing.T, request, want string, meanwhile func(c, other listener)) {
	inBubble(t, func(t *testing.T) {
		p, step := doortest.New(t), make(chan struct{})
		enter := open(t, p, Config{Channels: p.Channels, Keys: localKeys(faulty{p, func(op *node.Op) error {
			if string(op.Key) == "{t}guard" {
				step <- struct{}{}
				<-step
			}
			return nil
		}})})
		c := enter().tracking("")
		fmt.Fprintf(c, "%s\r\n", request)
		<-step
		func() {
			defer close(step)
			meanwhile(c, enter())
		}()
		c.hears(request, want)
	})
}

// After an earlier invalidation, another connection could fill a shared cache with a value older than the watched one.
func TestWatchInvalidatesAfterItsRead(t *testing.T) {
	duringWatch(t, "get marker\r\nwatch {t}guard", invalidated("{t}guard")+" _ "+invalidated("marker")+" +OK", func(c, other listener) {
		other.say("set marker v", "+OK")
		c.hears("before the read", invalidated("marker"))
	})
}

func TestCommandsWithoutDataAwaitNoInvalidations(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := openAll(t, startSlowRing(t, 3, 10*time.Millisecond))[0]().tracking("")
		c.say("select 16\r\nget k", "+OK _")
		began := time.Now()
		c.say("ping\r\necho x\r\nunwatch", "+PONG $1 x +OK")
		if took := time.Since(began); took > 0 {
			t.Errorf("the replies took %v, so they have waited for another server", took)
		}
	})
}

func TestWatchInvalidatesKeyWithoutTag(t *testing.T) {
	inBothDatabases(t, "noloop", func(c, _ listener) {
		c.say("get n", "_")
		c.say("watch n", invalidated("n")+" +OK")
		c.say("watch n", invalidated("n")+" +OK") // another connection of a pool may have cached it
	})
}

// The feed of a server that is cut off reports nothing, although its successor accepts writes.
func TestInvalidationsPrecedeRepliesAfterFailover(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := startPartitionedRing(t, 3)
		enter := openAll(t, r.servers)
		stored, err := r.servers[0].Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte("{t}n"), Value: []byte("0")})
		if err != nil {
			t.Fatal(err)
		}
		owner := slices.IndexFunc(r.servers, func(p *doortest.Process) bool { return p.Core.Addr() == stored.Owner.Addr })
		c := enter[(owner+1)%3]().tracking("")
		c.say("get {t}n", "$1 0")
		r.cut.Store(new(func(low, high int) bool { return low == owner || high == owner }))
		defer time.Sleep(time.Minute) // lets the blocked dials end
		defer r.cut.Store(nil)
		// The other two replicas can answer this read at once, but nobody can vouch for the cached key.
		c.say("get {t}flag", allInvalidated+" _")
	})
}

func TestCommandsThatChangeNothingInvalidateNothing(t *testing.T) {
	inBothDatabases(t, "", func(c, other listener) {
		other.say("set {t}k v\r\nsadd {t}s m", "+OK :1")
		time.Sleep(time.Second)
		c.say("exists {t}k {t}s {t}none", ":2")
		for _, step := range [][2]string{
			{"setnx {t}k w", ":0"},
			{"del {t}none", ":0"},
			{"unlink {t}none {t}other", ":0"},
			{"expire {t}none 5", ":0"},
			{"persist {t}k", ":0"},
			{"getex {t}k", "$1 v"},
			{"getex {t}k persist", "$1 v"},
			{"delex {t}k ifeq w", ":0"},
			{"incr {t}k", "-ERR value is not an integer or out of range"},
			{"sadd {t}s m", ":0"},
			{"srem {t}s x", ":0"},
			{"renamenx {t}k {t}s", ":0"},
			{"sinterstore {t}none {t}other", ":0"},
			{`eval "return redis.call('setnx', KEYS[1], 'w')" 1 {t}k`, ":0"},
			{"copy {t}k {t}copy replace", ":1"},
		} {
			other.say(step[0], step[1])
			c.say(step[0], step[1])
		}
		c.hearsNothing()
	})
}

// The delete of a Go client writes a tombstone even if the key is missing.
func TestNeedlessTombstoneInvalidatesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p := doortest.New(t)
		c := open(t, p, Config{Channels: p.Channels})().tracking("")
		c.say("get k", "_")
		if _, err := p.Do(t.Context(), node.Op{Kind: node.OpDelete, Key: []byte("k")}); err != nil {
			t.Fatal(err)
		}
		c.hearsNothing()
	})
}

func TestNoLoop(t *testing.T) {
	inBothDatabases(t, "optout noloop", func(c, other listener) {
		c.say("mget {t}a {t}b", "*2 _ _")
		for _, step := range [][2]string{
			{"set {t}a 1", "+OK"},
			{"incr {t}a", ":2"},
			{"del {t}a", ":1"},
			{"rpush {t}a x", ":1"},
			{"rename {t}a {t}b", "+OK"},
			{"multi\r\nset {t}a 1\r\ndel {t}b\r\nexec", "+OK +QUEUED +QUEUED *2 +OK :1"},
			{`eval "return redis.call('pexpire', KEYS[1], 90000)" 1 {t}a`, ":1"},
		} {
			c.say(step[0], step[1])
		}
		c.hearsNothing()
		c.say(`eval "return redis.call('del', KEYS[1])" 1 {t}a`, invalidated("{t}a")+" :1 "+invalidated("{t}a"))

		other.tracking("noloop").say("get {t}b", "_")
		c.say("set {t}b 1", "+OK")
		other.hears("a write with NOLOOP", invalidated("{t}b"))
		other.say("del {t}b", ":1")
		c.hears("another client's write", invalidated("{t}b"))
	})
}

// Writes that wait for the owner together share a record, which must not count as the write of either client alone.
func TestNoLoopWithSharedCommit(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		enter := openAll(t, startSlowRing(t, 3, 10*time.Millisecond))[0]
		for _, writes := range [][2]string{{"set {t}x v", "set {t}k v"}, {"hmset {t}y f v", "hmset {t}h f v"}} {
			key := strings.Fields(writes[1])[1]
			clients := []listener{enter().tracking("noloop"), enter().tracking("noloop")}
			for _, c := range clients {
				c.say("exists "+key, ":0")
			}
			fmt.Fprintf(enter(), "%s\r\n", writes[0]) // occupies the tag's queue
			for _, c := range clients {
				time.Sleep(time.Millisecond)
				fmt.Fprintf(c, "%s\r\n", writes[1])
			}
			for _, c := range clients {
				c.hears(writes[1], invalidated(key)+" +OK")
			}
		}
	})
}

// The owner rewrites the head of a large collection when it removes the log, some time after the last change.
func TestCheckpointInvalidatesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		records := store.NewMemory()
		p := doortest.NewWithStore(t, records)
		enter := open(t, p, Config{Channels: p.Channels})
		c, writer := enter().tracking(""), enter()
		writer.say(`eval "for i = 1, 5000 do redis.call('hset', KEYS[1], i, string.rep('v', 100)) end return 1" 1 h`, ":1")
		for i := range 50 {
			writer.say(fmt.Sprint("hset h 1 ", i), ":0")
		}
		c.say("hlen h", ":5000")
		hasLog := func() bool {
			head, _, err := records.GetAt(p.Core.Placement().Of([]byte("h")), []byte("h")) // a get would force the checkpoint
			if err != nil {
				t.Fatal(err)
			}
			return redo.HasLog(head.Value)
		}
		before := hasLog()
		time.Sleep(time.Minute)
		if after := hasLog(); !before || after {
			t.Fatalf("no checkpoint followed the read; log before: %v, after: %v", before, after)
		}
		c.hearsNothing()
	})
}

// hurriedOwner has time for only one batch of expired keys in each call of ReportExpired.
type hurriedOwner struct {
	feed.Owner
	timeUp   atomic.Pointer[context.CancelFunc]
	cutShort atomic.Int32
}

func (o *hurriedOwner) SetSink(sink *feed.Sink) {
	if sink != nil {
		pass := sink.Append
		sink.Append = func(changes ...feed.Change) {
			pass(changes...)
			if cancel := o.timeUp.Load(); cancel != nil {
				(*cancel)()
			}
		}
	}
	o.Owner.SetSink(sink)
}

func (o *hurriedOwner) ReportExpired(ctx context.Context, arc ring.Arc) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	o.timeUp.Store(&cancel)
	works := o.Owner.ReportExpired(ctx, arc)
	if ctx.Err() != nil {
		o.cutShort.Add(1)
	}
	return works
}

// When more keys expire than one call can remove, the clients must keep their other keys.
func TestExpiryBacklogInvalidatesOnlyExpiredKeys(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		p, keys := doortest.New(t), 2*node.DefaultConfig().BatchRecords+1
		for i := range keys {
			if _, err := p.Do(t.Context(), node.Op{Kind: node.OpPut, Key: fmt.Append(nil, i), TTL: time.Second}); err != nil {
				t.Fatal(err)
			}
		}
		owner, addr := &hurriedOwner{Owner: p.Core.Internal(contract.InModule{}).Feed()}, p.Core.Addr()
		server := &follow.Server{Addr: addr, Log: follow.NewLog(addr, owner), Context: t.Context(), Go: func(task func()) { go task() }}
		var reported, lost atomic.Int32
		f := server.Follow(0, follow.Handler{
			Changes: func(changes []feed.Change) { reported.Add(int32(len(changes))) },
			Lost:    func([]ring.Arc) { lost.Add(1) },
		})
		defer f.Stop()
		time.Sleep(10 * time.Second)
		if owner.cutShort.Load() < 2 || int(reported.Load()) != keys || lost.Load() != 0 {
			t.Errorf("%d calls reported %d of %d keys, and %d leases ended", owner.cutShort.Load(), reported.Load(), keys, lost.Load())
		}
	})
}
