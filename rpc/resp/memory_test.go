package resp

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/rpc/door"
)

// Sizes for the tests of the budget for reads. Each collection and the strings together hold largeItems items of
// itemSize bytes, which is more than a quarter of the budget when they are read.
const (
	testBudget = 2 << 20
	itemSize   = 10_000
	largeItems = 20
)

// largeReads are commands of every kind whose replies, or whose work, need a large part of testBudget.
var largeReads = []string{
	"hgetall {t}h", "lrange {t}l 0 -1", "smembers {t}s", "zrange {t}z 0 -1 withscores", "hrandfield {t}h -40 withvalues",
	"hscan {t}h 0 count 1000", "sunion {t}s {t}none", "zunion 1 {t}z", "sintercard 1 {t}s", "get big",
	"mget" + numbered(" k%d"), "mget" + strings.Repeat(" k1", 2*largeItems), "hmget {t}h" + strings.Repeat(" f1", 2*largeItems),
	strings.TrimSpace(numbered("get k%d\r\n")), "hgetall {t}h\r\nhlen {t}h", "exists" + strings.Repeat(" x", 400),
	"multi\r\nhgetall {t}h\r\nhset {t}h f1 " + strings.Repeat("v", itemSize) + "\r\nexists {t}l\r\nexec",
	`eval "return redis.call('lrange', KEYS[1], 0, 9)" 1 {t}l`, `eval "return string.rep('x', 2e5)" 0`,
	"zrangestore {t}copy {t}z 0 9", "zrangestore copy {t}z 0 9",
}

// onlyWork lists the largeReads with small replies. At the owner they use only the owner's budget.
var onlyWork = []string{"sintercard 1 {t}s", "zrangestore {t}copy {t}z 0 9"}

// numbered repeats a format for each of largeItems numbers.
func numbered(format string) (all string) {
	for i := range largeItems {
		all += fmt.Sprintf(format, i)
	}
	return all
}

// withLargeData returns a frontend that charges what it reads, with the keys for largeReads.
func withLargeData(t *testing.T, ownerMemory *door.Memory) *Door {
	p := doortest.New(t)
	d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Local())})
	c := d.talk(t)
	c.ask("set", "big", strings.Repeat("v", largeItems*itemSize))
	for i := range largeItems {
		n := strconv.Itoa(i)
		item := fmt.Sprintf("%s%*s", n, itemSize-len(n), "")
		c.ask("set", "k"+n, item)
		c.ask("hset", "{t}h", "f"+n, item)
		c.ask("rpush", "{t}l", item)
		c.ask("sadd", "{t}s", item)
		c.ask("zadd", "{t}z", n, item)
	}
	p.Core.SetRunner(d.Runner(ownerMemory), nil)
	return d
}

// sendCharged is like send, but charges the commands to a new account of the pool.
func (c talk) sendCharged(pool *quota.Pool, in string) (out string) {
	account := pool.NewAccount()
	for rest := []byte(in + "\r\n"); len(rest) > 0; {
		var r door.Run
		ctx, cancel := context.WithTimeout(account.Context(), time.Minute)
		rest = rest[c.s.Serve(ctx, rest, &r):]
		cancel()
		account.Settle(0)
		out += string(r.Out)
	}
	return out
}

// exhaust fills a pool of testBudget bytes with an unread reply, until read is called.
func exhaust(pool *quota.Pool) (read func()) {
	account := pool.NewAccount()
	quota.From(account.Context()).Force(testBudget)
	return account.Settle(testBudget + quota.Allowance)
}

func hasError(replies string) bool {
	return strings.HasPrefix(replies, "-") || strings.Contains(replies, "\r\n-")
}

// Every kind of large read draws on the budget. It is refused if the budget is too small, and waits while the budget is
// in use. All waiting reads then succeed, and small commands on the same keys succeed in the meantime.
func TestLargeReadsShareOneBudget(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := withLargeData(t, nil)
		tooLarge, exhausted := string(redis.MemoryError(quota.ErrTooLarge)), string(redis.MemoryError(quota.ErrExhausted))
		pool := quota.NewPool(testBudget)
		read := exhaust(pool)
		for _, request := range largeReads {
			if testsAtOwner(t) && slices.Contains(onlyWork, request) {
				continue
			}
			if got := d.direct(t).sendCharged(quota.NewPool(quota.Allowance), request); !strings.Contains(got, tooLarge) {
				t.Errorf("%.30q without a budget: got %.80q, want %s", request, got, tooLarge)
			}
			if got := d.direct(t).sendCharged(pool, request); !strings.Contains(got, exhausted) {
				t.Errorf("%.30q with an exhausted budget: got %.80q, want %s", request, got, exhausted)
			}
		}

		var clients sync.WaitGroup
		for _, request := range append(largeReads, largeReads...) {
			c := d.direct(t)
			clients.Go(func() {
				if got := c.sendCharged(pool, request); hasError(got) {
					t.Errorf("%.30q after waiting: got %.200q", request, got[strings.Index(got, "-"):])
				}
			})
		}
		synctest.Wait()
		for _, request := range []string{"set k v", "get k", "get k1", "hlen {t}h", "hsetnx {t}h f1 v", "lrange {t}l 0 0"} {
			if got := d.direct(t).sendCharged(pool, request); hasError(got) {
				t.Errorf("%s while others wait: got %.80q", request, got)
			}
		}
		read()
		clients.Wait()
		if used := pool.Used(); used != 0 {
			t.Errorf("%d bytes are still held", used)
		}
	})
}

// On an idle server, a command never fails with the error that blames other clients, whichever of its allocations is
// the first that needs priority.
func TestIdleBudgetIsNeverExhausted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := withLargeData(t, nil).direct(t)
		for i := range largeItems {
			c.ask("sadd", fmt.Sprint("s", i), fmt.Sprintf("%*d", itemSize, i))
		}
		for size := testBudget / 2; size <= 2*testBudget; size += testBudget / 4 {
			if got := c.sendCharged(quota.NewPool(size), "sunion"+numbered(" s%d")); strings.Contains(got, "-UNAVAILABLE") {
				t.Errorf("budget of %d bytes: got %.80q", size, got)
			}
		}
	})
}

// Strings that are read together need twice their size, as documented.
func TestStringsNeedTwiceTheirSize(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const size = 100_000
		c := withLargeData(t, nil).direct(t)
		for i := range largeItems {
			c.ask("set", fmt.Sprint("k", i), strings.Repeat("v", size))
		}
		for _, request := range []string{"mget" + numbered(" k%d"), strings.TrimSpace(numbered("get k%d\r\n"))} {
			if got := c.sendCharged(quota.NewPool(2*largeItems*size/5*8*11/10), request); hasError(got) {
				t.Errorf("%.30q: got %.120q", request, got[strings.Index(got, "-"):])
			}
		}
	})
}

// A pipeline of commands that each fit into the budget is served, however long it is.
func TestLongPipelineFitsBudget(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := withLargeData(t, nil).direct(t)
		for _, request := range []string{"exists" + strings.Repeat(" x", 100), "multi\r\n" + strings.Repeat("exists x\r\n", 100) + "exec"} {
			if got := c.sendCharged(quota.NewPool(testBudget), strings.Repeat(request+"\r\n", 20)); hasError(got) {
				t.Errorf("%.30q: got %.160q", request, got[strings.Index(got, "-"):])
			}
		}
	})
}

// A program waits while the owner's budget is in use, and is refused if that budget is too small.
func TestProgramsUseOwnersBudget(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		memory := door.NewMemoryWithReads(1<<20, testBudget)
		c := withLargeData(t, memory).direct(t)
		for _, request := range onlyWork {
			read := exhaust(memory.Reads())
			if got, want := c.sendWithin(2*time.Second, request), "-UNAVAILABLE "; !strings.HasPrefix(got, want) {
				t.Errorf("%s with an exhausted budget: got %q, want %s", request, got, want)
			}
			time.AfterFunc(3*time.Second, read)
			if got := c.sendWithin(time.Minute, request); hasError(got) {
				t.Errorf("%s after waiting: got %q", request, got)
			}
		}
		c.want("-"+string(redis.MemoryError(quota.ErrTooLarge)), "eval", "return #string.rep('x', 4e6)", "1", "k")
	})
}

// A write whose reply or work does not fit into the budget changes nothing.
func TestRefusedForMemoryChangesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c := withLargeData(t, door.NewMemoryWithReads(1<<20, 4*quota.Allowance)).direct(t)
		for _, request := range []string{
			"lpop {t}l 20", "spop {t}s 20", "getdel big", "rename {t}l new", "sunionstore {t}new {t}s",
			"multi\r\nset {t}new v\r\nlrange {t}l 0 -1\r\nexec",
			`eval "redis.call('set', KEYS[1], 'v') pcall(string.rep, 'x', 1e6) return 1" 1 {t}new`,
		} {
			if got := c.sendCharged(quota.NewPool(quota.Allowance), request); !hasError(got) {
				t.Errorf("%.30q: got %.80q, want an error", request, got)
			}
			if got := c.say("llen {t}l\r\nscard {t}s\r\nexists big\r\nexists {t}new new\r\n"); got != ":20 :20 :1 :0" {
				t.Fatalf("after %.30q: got %s", request, got)
			}
		}
	})
}

// A read that waits for memory still sees the collection as it was before the commands that are pipelined after it.
func TestWaitingReadKeepsItsOrder(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		c, pool := withLargeData(t, nil).direct(t), quota.NewPool(testBudget)
		for _, request := range []string{"lrange {t}l 0 -1\r\ndel {t}l", "smembers {t}s\r\nset {t}s v", "get big\r\nset big v"} {
			time.AfterFunc(time.Second, exhaust(pool))
			if got := c.sendCharged(pool, request); len(got) < largeItems*itemSize {
				t.Errorf("%q: got %.80q, want the old value", request, got)
			}
		}
	})
}

// A client that does not read keeps its large reply until another client needs the memory. A blocked client holds none.
func TestStalledReaderYieldsMemory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		server := door.NewServer(door.Config{
			Open: withLargeData(t, nil).Session, Timeout: 10 * time.Second, Memory: door.NewMemoryWithReads(1<<20, testBudget),
		})
		l := bufconn.Listen(1 << 10)
		go server.Serve(l)
		defer server.Stop(t.Context())
		send := func(request string) net.Conn {
			c, err := l.Dial()
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			_ = c.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := io.WriteString(c, request+"\r\n"); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return c
		}
		const fields = 90 // two such replies do not fit into the budget
		request := fmt.Sprintf("hrandfield {t}h -%d withvalues", fields)
		readAll := func(c net.Conn) error {
			in := bufio.NewReader(c)
			if line, err := in.ReadString('\n'); err != nil || line[0] != '*' {
				return fmt.Errorf("got %q, %v", line, err)
			}
			_, err := in.Discard(fields * itemSize)
			go io.Copy(io.Discard, in) // the names and headers
			return err
		}

		send("blpop none 0")
		paused := send(request)
		time.Sleep(15 * time.Second)
		if err := readAll(paused); err != nil {
			t.Errorf("a client that paused while nobody waited: %v", err)
		}
		synctest.Wait()
		stalled := send(request)
		if err := readAll(send(request)); err != nil {
			t.Errorf("the client after a stalled one: %v", err)
		}
		if err := readAll(stalled); !errors.Is(err, io.EOF) {
			t.Errorf("the stalled client: got %v, want it disconnected", err)
		}
	})
}
