package resp

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/rpc/door"
)

// sharingOwner returns a frontend whose clients and programs share one pool of testBudget bytes, as on a real server.
func sharingOwner(t *testing.T) (*Door, *quota.Pool) {
	p, memory := doortest.New(t), door.NewMemoryWithReads(1<<20, testBudget)
	d := newDoor(t, p, Config{Keys: door.NewLocalKeys(p, p.Local()), MaxValue: testBudget / 16})
	p.Core.SetRunner(d.Runner(memory), nil)
	return d, memory.Reads()
}

// The memory that clients reserve for their replies does not keep the owner from producing those replies.
func TestLargeRepliesLeaveMemoryForPrograms(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, pool := sharingOwner(t)
		const items = 50 // reading them needs priority
		for range items {
			for _, key := range []string{"a", "b"} {
				d.talk(t).ask("rpush", key, strings.Repeat("v", itemSize))
			}
		}
		var clients sync.WaitGroup
		for range 5 {
			for _, request := range []string{"lrange a 0 -1", "lrange b 0 -1", "lrange a 0 24\r\nlrange b 0 24"} {
				c := d.direct(t)
				clients.Go(func() {
					if got := c.sendCharged(pool, request); hasError(got) || len(got) < items*itemSize {
						t.Errorf("%q: got %d bytes: %.120q", request, len(got), got)
					}
				})
			}
		}
		clients.Wait()
		if synctest.Wait(); pool.Used() != 0 {
			t.Errorf("%d bytes are still held", pool.Used())
		}
	})
}

// A client that cannot get the memory for its reply gives up while a program could still have run.
func TestBorrowerGivesUpEarly(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, pool := sharingOwner(t)
		c := d.direct(t)
		for range largeItems {
			c.ask("rpush", "l", strings.Repeat("v", itemSize))
		}
		if _, err := quota.Borrow(pool.NewAccount().Context(), testBudget); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		got := c.sendCharged(pool, "lrange l 0 -1")
		if took := time.Since(began); !strings.HasPrefix(got, "-UNAVAILABLE this server's memory") || took != time.Minute-memoryWait {
			t.Errorf("got %.80q after %v", got, took)
		}
	})
}
