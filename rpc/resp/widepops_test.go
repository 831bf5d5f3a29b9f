package resp

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// forEachLayout runs a test with 20 keys that share a hash tag, and with 20 that do not.
func forEachLayout(t *testing.T, test func(t *testing.T, keys []string)) {
	for name, prefix := range map[string]string{"together": "{t}q", "apart": "q"} {
		keys := make([]string, 20)
		for i := range keys {
			keys[i] = fmt.Sprintf("%s%02d", prefix, i)
		}
		t.Run(name, func(t *testing.T) { inBubble(t, func(t *testing.T) { test(t, keys) }) })
	}
}

// startPolling starts workers that repeat a BRPOP of 2 s on the keys, each in an order of its own. It passes each reply
// to got, with the index of the worker's server.
func startPolling(t *testing.T, doors []*Door, workers int, keys []string, got func(server int, reply string)) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	random := rand.New(rand.NewPCG(1, 1))
	for i := range workers {
		c, args := doors[i%len(doors)].talk(t), []string{"brpop"}
		for _, k := range random.Perm(len(keys)) {
			args = append(args, keys[k])
		}
		all.Go(func() {
			for !stopped.Load() {
				got(i%len(doors), c.ask(append(args, "2")...))
			}
		})
		time.Sleep(2 * time.Second / time.Duration(workers))
	}
	return func() {
		stopped.Store(true)
		all.Wait()
	}
}

// The load that idle workers put on the ring does not depend on their number.
func TestIdleWorkersShareTheirReads(t *testing.T) {
	forEachLayout(t, func(t *testing.T, keys []string) {
		const workers, periods = 100, 3
		server, c := startSpy(t)
		for _, key := range keys[:10] { // a watch reports these, but not the keys that have never existed
			c.say(on("lpush @ job", key))
			c.say(on("rpop @", key))
		}
		defer startPolling(t, []*Door{c.s.door}, workers, keys, func(_ int, reply string) {
			if reply != "*-1" {
				t.Errorf("got %s", reply)
			}
		})()
		server.fail()
		time.Sleep(periods * 2 * time.Second)
		server.mu.Lock()
		defer server.mu.Unlock()
		ops := 0
		for _, batch := range server.batches {
			ops += len(batch)
		}
		if most := 2 * (periods + 1); len(server.batches) > most || ops > most*len(keys) { // a read and a claim in each
			t.Errorf("%d polls took %d operations in %d batches", workers*periods, ops, len(server.batches))
		}
	})
}

// Polling workers get each job once and promptly, and those of all servers take turns.
func TestPollingWorkersTakeTurns(t *testing.T) {
	testtier.FullOnly(t)
	forEachLayout(t, func(t *testing.T, keys []string) {
		doors := startDoors(t, 3)
		done, jobs := make([]atomic.Int64, len(doors)), make(chan string, 100)
		defer startPolling(t, doors, 30, keys, func(server int, reply string) {
			if reply != "*-1" {
				done[server].Add(1)
				jobs <- reply
			}
		})()
		c := doors[0].talk(t)
		for i := range 60 {
			time.Sleep(310 * time.Millisecond)
			began, job := time.Now(), fmt.Sprint("job", i)
			c.ask("lpush", keys[i%2], job)
			wantSoon(t, job, jobs, job)
			if took := time.Since(began); took >= claimGrace {
				t.Errorf("%s took %v", job, took)
			}
		}
		checkShares(t, "jobs", done, 1)
	})
}

// deaf is a ring whose watches report nothing, as during a failover.
type deaf struct{ door.Ring }

func (deaf) Watch(ctx context.Context, _ []byte, _ node.Version, _ func(node.Result) error) error {
	<-ctx.Done()
	return ctx.Err()
}

// A pop that has relied on the watches does not time out if one of its keys has existed all along.
func TestWidePopDistrustsWatches(t *testing.T) {
	forEachLayout(t, func(t *testing.T, keys []string) {
		p := doortest.New(t)
		d, other := newDoor(t, p, Config{Keys: localKeys(deaf{p})}), newDoor(t, p, Config{}).talk(t)
		c, pop := d.talk(t), "brpop "+strings.Join(keys, " ")
		older := d.talk(t).blocks(pop + " 60")
		c.steps([2]string{pop + " 1", "*-1"})
		other.ask("lpush", keys[15], "later")
		other.ask("lpush", keys[9], "first", "job")
		c.steps([2]string{pop + " 1", fmt.Sprintf("*2 $%d %s $3 job", len(keys[9]), keys[9])})
		wantSoon(t, "the older client", older, "first")
		other.ask("del", keys[15])
		older = d.talk(t).blocks(pop + " 60")
		other.ask("set", keys[15], "text")
		c.steps([2]string{pop + " 1", wrongType})
		<-older
	})
}

// Each pop takes the first of many keys that has an element, whether it waits or not.
func TestWidePopsKeepTheirPreference(t *testing.T) {
	forEachLayout(t, func(t *testing.T, keys []string) {
		doors := startDoors(t, 2)
		c := doors[0].talk(t)
		for _, test := range [][2]string{
			{"blpop @ 9", "rpush @ job"},
			{"blmpop 9 20 @ left count 2", "rpush @ job"},
			{"lmpop 20 @ left", "rpush @ job"},
			{"bzpopmin @ 9", "zadd @ 1 job"},
			{"bzmpop 9 20 @ min", "zadd @ 1 job"},
			{"zmpop 20 @ max count 2", "zadd @ 1 job"},
		} {
			pop, filled := on(test[0], strings.Join(keys, " ")), []string{keys[7], keys[12], keys[19]}
			for _, waits := range []bool{false, pop[0] == 'b'} {
				var replies []<-chan string
				for i := 0; waits && i < len(filled); i++ {
					replies = append(replies, doors[1].talk(t).blocks(pop))
				}
				for _, key := range filled {
					c.say(on(test[1], key))
				}
				for i, key := range filled {
					if !waits {
						replies = append(replies, doors[1].talk(t).blocks(pop))
					}
					wantSoon(t, test[0], replies[i], key, "job")
				}
			}
		}
	})
}

// A lone worker keeps the watches of all its keys between two polls.
func TestWideWorkerKeepsItsWatches(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		d, args := start(t), []string{"brpop"}
		for i := range maxIdleQueues + 10 {
			args = append(args, fmt.Sprint("{t}", i))
		}
		d.talk(t).want("*-1", append(args, "1")...)
		d.waitQueues.mu.Lock()
		defer d.waitQueues.mu.Unlock()
		if got, want := len(d.waitQueues.byKey), len(args)-1; got != want {
			t.Errorf("%d keys are watched, want %d", got, want)
		}
	})
}

// A burst of jobs on all queues does not make the servers wait for each other's claims.
func TestPollingWorkersDrainABurst(t *testing.T) {
	forEachLayout(t, func(t *testing.T, keys []string) {
		doors, jobs := startDoors(t, 3), make(chan string, 100)
		defer startPolling(t, doors, 60, keys, func(_ int, reply string) {
			if reply != "*-1" {
				jobs <- reply
			}
		})()
		var burst strings.Builder
		for _, key := range keys {
			burst.WriteString(on("lpush @ job", key))
		}
		doors[0].talk(t).say(burst.String())
		began := time.Now()
		// At worst, the jobs are popped one at a time. A pop takes one round trip to the owner and one to the replicas.
		// If the keys have different owners, a read of the worker's preferred keys takes as long again.
		half, perJob := len(keys)/2, 2*roundTrip
		if !strings.HasPrefix(keys[0], "{") {
			perJob *= 2
		}
		for range half {
			wantSoon(t, "burst", jobs, "job")
		}
		if took, limit := time.Since(began), time.Duration(half)*perJob; took > limit {
			t.Errorf("the first %d jobs took %v, want at most %v", half, took, limit)
		}
		// The last jobs can be refused because of an older claim, and no pop on another key then takes them along. They
		// wait for the next round, whose pause doubles up to maxRoundPause.
		for range len(keys) - half {
			wantSoon(t, "the end of the burst", jobs, "job")
		}
	})
}
