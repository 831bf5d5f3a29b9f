package resp

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

// overlap measures how many calls run at once.
type overlap struct {
	mu                    sync.Mutex
	now, most, goroutines int
}

func (o *overlap) add(n int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.now += n
	o.most, o.goroutines = max(o.most, o.now), max(o.goroutines, runtime.NumGoroutine())
}

// crowdedRing is a server whose scans and operations take time, so that all overlap that may.
type crowdedRing struct {
	*doortest.Process
	scanTime   time.Duration
	unproven   bool // the scans must read each key
	scans, ops overlap
}

func (r *crowdedRing) Scan(ctx context.Context, arc ring.Arc, after node.Cursor, o rpc.ScanOptions, fn func(node.Record) error) error {
	r.scans.add(1)
	defer r.scans.add(-1)
	time.Sleep(r.scanTime)
	if r.unproven {
		o.Level = node.LevelAll
	}
	return r.Process.Scan(ctx, arc, after, o, fn)
}

func (r *crowdedRing) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r.ops.add(1)
	defer r.ops.add(-1)
	time.Sleep(time.Millisecond)
	return r.Process.Do(ctx, op)
}

// open starts the server with keys in a database, and connects clients. The store has no counts, so DBSIZE must list.
func (r *crowdedRing) open(t *testing.T, db, keys, clients int) (crowd []talk) {
	records := doortest.NewMeteredStore()
	r.Process = doortest.NewWithStore(t, struct{ node.Store }{records})
	r.Here.Do = r.Do
	d := newDoor(t, r.Process, Config{Keys: door.NewKeys(struct{ door.Ring }{r}), AllowFlush: true})
	records.Fill(t, db, keys)
	for range clients {
		c := d.direct(t) // admission would hide the limits of the scans
		c.wantInReply(fmt.Sprint("select ", db), "+OK")
		crowd = append(crowd, c)
	}
	return crowd
}

// A command that walks keys starts a bounded amount of work, and a crowd of them shares that bound.
func TestWalksShareOneBound(t *testing.T) {
	for _, test := range []struct {
		command, reply    string
		db, keys, clients int
		unproven, quick   bool
		scans, ops        int // at once
	}{
		{command: "keys *", reply: "*1500", keys: 1500, clients: 6, quick: true, scans: 64},
		{command: "keys *", reply: "*1500", db: 16, keys: 1500, clients: 1, quick: true, scans: 1},
		{command: "keys *", reply: "*300", keys: 300, clients: 6, unproven: true, quick: true, scans: 64, ops: 1024},
		{command: "keys *", reply: "*10000", keys: 10_000, clients: 1, unproven: true, scans: 16, ops: 1024},
		{command: "keys *", reply: "*300", keys: 300, clients: 100, unproven: true, scans: 64, ops: 1024},
		{command: "scan 0", reply: "*2", keys: 100, clients: 100, quick: true, scans: 96},
		{command: "scan 0 count 50 type string", reply: "*2", keys: 1000, clients: 200, scans: 96, ops: 1024},
		{command: "randomkey", reply: "$", keys: 1000, clients: 200, unproven: true, scans: 96, ops: 1024},
		{command: "dbsize", reply: ":1000", keys: 1000, clients: 10, scans: 64, ops: 1024},
		{command: "flushdb", reply: "+OK", keys: 5000, clients: 10, scans: 1, ops: 512},
	} {
		t.Run(fmt.Sprintf("%d x %s among %d keys", test.clients, test.command, test.keys), func(t *testing.T) {
			if !test.quick {
				testtier.FullOnly(t)
			}
			inBubble(t, func(t *testing.T) {
				r := &crowdedRing{scanTime: time.Millisecond, unproven: test.unproven}
				crowd := r.open(t, test.db, test.keys, test.clients)
				idle := runtime.NumGoroutine()
				var clients sync.WaitGroup
				for _, c := range crowd {
					clients.Go(func() {
						if got := c.say(test.command + "\r\n"); !strings.HasPrefix(got, test.reply) {
							t.Errorf("got %.100q, want %s", got, test.reply)
						}
					})
				}
				clients.Wait()
				if r.scans.most != test.scans || r.ops.most > test.ops {
					t.Errorf("%d scans and %d operations ran at once, want %d and at most %d", r.scans.most, r.ops.most, test.scans, test.ops)
				}
				// A command, an operation and the listing of a key range each have a goroutine on both sides, and the listing
				// has a third that merges. Besides one range for each scan, 64 may be listed ahead.
				limit := 2*test.clients + 2*test.ops + 3*(test.scans+64)
				if got := max(r.scans.goroutines, r.ops.goroutines) - idle; got > limit {
					t.Errorf("%d goroutines were started, want at most %d", got, limit)
				}
			})
		})
	}
}

// A command that cannot start in time is refused, and SCAN does not wait behind KEYS.
func TestWalksWaitForHalfTheirTime(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		r := &crowdedRing{scanTime: load.ScanWait(scanTimeout) + time.Second}
		crowd := r.open(t, 0, 1, maxRingWalks+2)
		var clients sync.WaitGroup
		for _, c := range crowd[2:] {
			clients.Go(func() { c.wantInReply("keys *", "key:0") })
		}
		time.Sleep(time.Millisecond)
		clients.Go(func() { crowd[0].wantInReply("scan 0", "key:0") })
		if got, want := crowd[1].say("keys *\r\n"), "-"+string(errScansBusy); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		clients.Wait()
		crowd[1].wantInReply("keys *", "key:0")
	})
}

// An earlier command of a pipeline or a transaction may hold the memory for which all running scans are waiting.
func TestWalksDoNotDeadlockOverMemory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d := newDoor(t, doortest.New(t), Config{})
		d.talk(t).wantInReply("set key v", "+OK")
		pool := quota.NewPool(testBudget)
		holding := func(bytes int) *quota.Account {
			account := pool.NewAccount()
			if err := quota.Acquire(account.Context(), bytes); err != nil {
				t.Fatal(err)
			}
			return account
		}
		list := func(c talk, account *quota.Account) {
			defer func() { account.Settle(0) }()
			var r door.Run
			c.s.Serve(account.Context(), []byte("keys *\r\n"), &r)
			if got, want := string(r.Out), "*1\r\n$3\r\nkey\r\n"; got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		first := holding(testBudget / 2)
		quota.From(pool.NewAccount().Context()).Force(testBudget / 2)
		var clients sync.WaitGroup
		for range maxRingWalks {
			c, account := d.direct(t), holding(quota.Allowance)
			clients.Go(func() { list(c, account) })
		}
		time.Sleep(time.Second)
		free := d.ringWalks.slots.TryAcquire(1)
		if free {
			t.Error("a slot is free, want all taken by scans that wait for memory")
		}
		list(d.direct(t), first)
		clients.Wait()
	})
}
