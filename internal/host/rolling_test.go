package host

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// rollingRing is three servers on disks, with the default timeouts. They do not use TLS, because the end of a stream
// would then wait for a mutex while packets are in flight, which stops virtual time.
type rollingRing struct {
	t       *testing.T
	cfgs    [3]Config
	servers [3]*process
	stop    [3]func() // as SIGTERM does; waits for the exit
}

func startRollingRing(t *testing.T, roundTrip time.Duration) *rollingRing {
	r := &rollingRing{t: t}
	var hosts []memnet.Host
	var addrs []string
	for i := range r.cfgs {
		hosts, addrs = append(hosts, memnet.Server(i)), append(addrs, fmt.Sprintf("127.0.0.%d:7400", memnet.Server(i)))
	}
	for i := range r.cfgs {
		cfg := DefaultConfig()
		cfg.Listen, cfg.Resp, cfg.Admin, cfg.Join, cfg.Bootstrap = addrs[i], hosts[i].Addr(), Off, addrs, len(addrs)
		cfg.Data, cfg.Sync, cfg.Insecure = t.TempDir(), "never", true
		r.cfgs[i] = cfg
		r.start(i)
	}
	r.awaitHealth()
	if failure := r.dial(0, 16).pipeline(parseCases(repeat(testtier.Pick(200, 2000), "set k# value;"))); failure != "" {
		t.Fatal(failure)
	}
	memnet.Connect(memnet.Link{Delay: roundTrip / 2}, hosts...)
	time.Sleep(10 * time.Second)
	return r
}

func (r *rollingRing) start(i int) {
	stop, signal := context.WithCancel(context.Background())
	p, err := startProcess(stop, r.cfgs[i], Options{TuneStore: smallStore}, false)
	if err != nil {
		r.t.Fatal(err)
	}
	done := make(chan error)
	go func() { done <- p.run(stop, context.Background(), p.joinAndServe) }()
	r.servers[i], r.stop[i] = p, sync.OnceFunc(func() {
		signal()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	})
	r.t.Cleanup(r.stop[i])
	r.t.Cleanup(p.kill)
}

// awaitHealth waits as an operator does between two restarts.
func (r *rollingRing) awaitHealth() {
	eventually(r.t, func() error {
		time.Sleep(time.Second)
		for _, p := range r.servers {
			if state := p.readiness(r.t.Context(), true); !state.OK() {
				return fmt.Errorf("%s: %+v", p.Addr(), state)
			}
		}
		return nil
	})
}

func (r *rollingRing) dial(server, db int) *redisClient {
	c := newRedisClient(r.t, visit(r.t, doorOf(r.servers[server], "resp")))
	c.must("SELECT", db)
	return c
}

// underLoad runs an event while the other servers have clients, and returns the longest time that a command has taken.
func (r *rollingRing) underLoad(server int, event func()) (longest time.Duration) {
	var clients sync.WaitGroup
	var done atomic.Bool
	var mu sync.Mutex
	for n, commands := range []string{"set k# v", "get k#", "hincrby h f 1", "multi;incr {#}a;incr {#}b;exec"} {
		for side, db := range []int{0, 16} {
			c := r.dial((server+1+(n+side)%2)%len(r.servers), db)
			clients.Go(func() {
				defer c.c.Close()
				for i := 0; !done.Load(); i++ {
					began := time.Now()
					if failure := c.pipeline(parseCases(strings.ReplaceAll(commands, "#", fmt.Sprint(i)))); failure != "" {
						r.t.Errorf("restart of server %d: %q in database %d after %v: %s", server, commands, db, time.Since(began), failure)
					}
					mu.Lock()
					longest = max(longest, time.Since(began))
					mu.Unlock()
					time.Sleep(100*time.Millisecond - time.Since(began))
				}
			})
		}
	}
	defer clients.Wait() // in case the event fails the test
	defer done.Store(true)
	event()
	done.Store(true)
	clients.Wait()
	return longest
}

// Specification: "A planned stop or return of one server fails no Redis command at the other servers."
func TestRollingRestartFailsNoCommand(t *testing.T) {
	roundTrips := []time.Duration{150 * time.Millisecond, 70 * time.Millisecond, 2 * time.Millisecond}
	downtimes := []time.Duration{0, 50 * time.Millisecond, time.Second, 7 * time.Second}
	for _, roundTrip := range roundTrips[:testtier.Pick(1, 3)] {
		for trial := range testtier.Pick(1, 10) {
			memnet.Run(t, fmt.Sprint(roundTrip, "/", trial), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, uint64(trial)) // for the server IDs
				r, random := startRollingRing(t, roundTrip), rand.New(rand.NewPCG(uint64(trial), 0))
				for i := range testtier.Pick(1, len(r.servers)) {
					var exit time.Duration
					downtime := downtimes[(trial+i)%len(downtimes)]
					longest := r.underLoad(i, func() {
						time.Sleep(time.Duration(500+random.IntN(500)) * time.Millisecond)
						began := time.Now()
						r.stop[i]()
						exit = time.Since(began)
						time.Sleep(downtime)
						r.start(i)
						r.awaitHealth()
					})
					t.Logf("server %d has stopped within %v, and was down for %v; the slowest command took %v", i, exit, downtime, longest)
				}
			})
		}
	}
}
