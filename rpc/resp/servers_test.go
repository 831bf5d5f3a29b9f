package resp

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// The tests in this file spread clients over several servers, in virtual time.

const roundTrip = time.Millisecond

// startDoors returns the frontends of a ring of n servers. Their collections have pages from about 50 elements on.
func startDoors(t *testing.T, n int) (doors []*Door) {
	servers := startSlowRing(t, n, roundTrip)
	for _, p := range servers {
		for _, other := range servers { // as gossip would, so that no server needs more hops than another to find an owner
			if other != p {
				p.Core.HearAlive(t.Context(), other.Core.Nodes())
			}
		}
		d := newDoor(t, p, Config{})
		d.collections.Small, d.collections.Page = 1000, 500
		doors = append(doors, d)
	}
	for _, d := range doors { // the first command of each server opens connections
		d.talk(t).ask("eval", "return redis.call('incr', KEYS[1])", "2", "{t}warm", "{t}up")
	}
	return doors
}

// checkShares fails unless each server has completed at least half as much as any other. The count of the busiest
// server is first divided by advantage.
func checkShares(t *testing.T, what string, done []atomic.Int64, advantage int64) {
	t.Helper()
	counts := make([]int64, len(done))
	for i := range done {
		counts[i] = done[i].Load()
	}
	t.Logf("%s by server: %v", what, counts)
	slices.Sort(counts)
	least := counts[0]
	counts[len(counts)-1] /= advantage
	if least == 0 || 2*least < slices.Max(counts) {
		t.Errorf("%s are not shared fairly", what)
	}
}

func fillHash(c talk, key string, fields int) {
	args := []string{"hset", key}
	for i := range fields {
		args = append(args, fmt.Sprint("field", i), "0")
	}
	c.ask(args...)
}

// 48 clients of eight servers share one queue, one large hash and one tag. No command fails, nothing is lost or applied
// twice, and no server's clients are starved.
func TestSharedKeysAreFair(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const servers, clients, fields = 8, 48, 1000
		const transfer = "redis.call('decr', KEYS[1]) return redis.call('incr', KEYS[2])"
		doors := startDoors(t, servers)
		first := doors[0].talk(t)
		fillHash(first, "hash", fields)
		var popped sync.Map
		for _, workload := range []struct {
			name string
			run  func(c talk, id string, random *rand.Rand)
		}{
			{"queue operations", func(c talk, id string, _ *rand.Rand) {
				c.ask("lpush", "queue", id)
				job := c.ask("brpop", "queue", "60")
				if _, twice := popped.LoadOrStore(job, true); twice || job == "*-1" {
					t.Errorf("brpop: got %s, or got it twice", job)
				}
			}},
			{"hash operations", func(c talk, _ string, random *rand.Rand) {
				c.ask("hincrby", "hash", fmt.Sprint("field", random.IntN(fields)), "1")
				c.ask("hincrby", "hash", "sum", "1")
			}},
			{"scripts", func(c talk, _ string, _ *rand.Rand) { c.ask("eval", transfer, "2", "{t}from", "{t}to") }},
		} {
			done := make([]atomic.Int64, servers)
			var total atomic.Int64
			var all sync.WaitGroup
			for i := range clients {
				c, random := doors[i%servers].talk(t), rand.New(rand.NewPCG(1, uint64(i)))
				all.Go(func() {
					for n := 0; total.Load() < testtier.Pick[int64](15, 50)*clients; n++ {
						workload.run(c, fmt.Sprint(i, ":", n), random)
						done[i%servers].Add(1)
						total.Add(1)
					}
				})
			}
			all.Wait()
			// The owner's own clients save a round trip, so they can take part in every turn instead of every second one.
			checkShares(t, workload.name, done, 2)
			want := strconv.FormatInt(total.Load(), 10)
			got := map[string]string{
				"queue operations": first.ask("llen", "queue"), "hash operations": first.ask("hget", "hash", "sum"), "scripts": first.ask("get", "{t}to"),
			}[workload.name]
			if got != ":0" && !strings.HasSuffix(got, " "+want) {
				t.Errorf("%s: got %s after %s of them", workload.name, got, want)
			}
		}
	})
}

// startWorkers starts clients that pop from "queue" until they get the job "stop", and counts their jobs by server.
func startWorkers(t *testing.T, doors []*Door, workers int) (done []atomic.Int64, stop func()) {
	done = make([]atomic.Int64, len(doors))
	var all sync.WaitGroup
	for i := range workers {
		c := doors[i%len(doors)].talk(t)
		all.Go(func() {
			for strings.HasSuffix(c.ask("brpop", "queue", "0"), "job") {
				done[i%len(doors)].Add(1)
			}
		})
	}
	time.Sleep(time.Second)
	return done, func() {
		doors[0].talk(t).ask(append([]string{"lpush", "queue"}, slices.Repeat([]string{"stop"}, workers)...)...)
		all.Wait()
	}
}

// The jobs of a slow producer do not all go to the clients of the queue's owner, although those learn of them first.
func TestBlockedClientsTakeTurns(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 4)
		for _, workers := range []int{4, 12} {
			done, stop := startWorkers(t, doors, workers)
			producer := doors[0].talk(t)
			for range 48 {
				producer.ask("lpush", "queue", "job")
				time.Sleep(100 * time.Millisecond)
			}
			checkShares(t, "jobs", done, 1)
			stop()
		}
	})
}

// An element is kept only briefly for a server whose client has left.
func TestAbandonedClaim(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		left := doors[0].talk(t).waits("brpop queue other 0")
		time.Sleep(time.Second)
		waiting := doors[1].talk(t).waits("brpop queue 10")
		time.Sleep(time.Second)
		c := doors[2].talk(t)
		c.ask("lpush", "other", "x")
		<-left
		began := time.Now()
		c.ask("lpush", "queue", "job")
		// The pauses between rounds double, so a round begins within 2*claimGrace. The rest is for round trips.
		if got := <-waiting; got != "*2 $5 queue $3 job" || time.Since(began) > 4*claimGrace {
			t.Errorf("got %s after %v", got, time.Since(began))
		}
	})
}

// The claim of a client that has left does not hide an element from a command that would then time out, or would pop
// from a key that it ranks lower.
func TestAbandonedClaimHidesNothing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		c := doors[1].talk(t)
		for _, pop := range [][]string{{"brpop", "urgent", "0.01"}, {"brpop", "urgent", "other", "10"}} {
			left := doors[0].talk(t).waits("brpop urgent other 0")
			time.Sleep(time.Second)
			c.ask("lpush", "other", "x")
			<-left
			c.ask("lpush", "other", "later")
			c.ask("lpush", "urgent", "job")
			c.want("*2 $6 urgent $3 job", pop...)
			c.ask("del", "urgent", "other")
		}
	})
}

// Blocked workers keep up with producers that push as fast as they can.
func TestWorkersLeaveNoBacklog(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const producers, workers, each = 12, 36, 50
		doors := startDoors(t, 3)
		for _, at := range [][]*Door{doors, doors[:1]} {
			_, stop := startWorkers(t, at, workers)
			longest := make([]int, producers)
			var all sync.WaitGroup
			for i := range producers {
				c := doors[i%len(doors)].talk(t)
				all.Go(func() {
					for range each {
						n, _ := strconv.Atoi(c.ask("lpush", "queue", "job")[1:])
						longest[i] = max(longest[i], n)
					}
				})
			}
			all.Wait()
			t.Logf("workers on %d servers: the queue had up to %d jobs", len(at), slices.Max(longest))
			if slices.Max(longest) > producers*each/5 {
				t.Error("the workers fell behind")
			}
			stop()
		}
	})
}

// whileWriting calls read several times while clients of all servers repeat a write.
func whileWriting(t *testing.T, doors []*Door, write func(c talk, n int), read func()) {
	var stop atomic.Bool
	var writers sync.WaitGroup
	for i := range 2 * len(doors) {
		c := doors[i%len(doors)].talk(t)
		writers.Go(func() {
			for n := i; !stop.Load(); n += 7 {
				write(c, n)
			}
		})
	}
	for range testtier.Pick(3, 10) {
		read()
	}
	stop.Store(true)
	writers.Wait()
}

// Reads of several keys of one tag never see part of a transaction.
func TestReadsOfOneTagSeeOneMoment(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		doors := startDoors(t, 3)
		const swap = `redis.call('incr', KEYS[1]) redis.call('incr', KEYS[2])
			if redis.call('smove', KEYS[3], KEYS[4], 'm') == 0 then redis.call('smove', KEYS[4], KEYS[3], 'm') end`
		write := func(c talk, _ int) { c.ask("eval", swap, "4", "{t}a", "{t}b", "{t}s1", "{t}s2") }
		readers := []talk{doors[0].talk(t), doors[1].talk(t), doors[2].talk(t)}
		readers[0].ask("sadd", "{t}s1", "m")
		write(readers[0], 0)
		whileWriting(t, doors, write, func() {
			for _, c := range readers {
				if got := strings.Fields(c.ask("mget", "{t}a", "{t}b")); got[2] != got[4] {
					t.Errorf("mget: got %q", got)
				}
				c.want(":1", "exists", "{t}s1", "{t}s2")
				c.want("*0", "sinter", "{t}s1", "{t}s2")
				c.want("*2 $1 m $1 1", "zunion", "2", "{t}s1", "{t}s2", "withscores")
			}
		})
	})
}

// A large hash can be read as a whole while clients of other servers keep changing it.
func TestBusyHashCanBeRead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const fields = 2000
		doors := startDoors(t, 3)
		fillHash(doors[0].talk(t), "hash", fields)
		write := func(c talk, n int) { c.ask("hincrby", "hash", fmt.Sprint("field", n*131%fields), "1") }
		next := 0
		whileWriting(t, doors, write, func() {
			next++
			if got := doors[next%len(doors)].talk(t).sendWithin(100*roundTrip, "hgetall hash"); !strings.HasPrefix(got, fmt.Sprint("*", 2*fields)) {
				t.Errorf("hgetall: got %.100s", got)
			}
		})
	})
}
