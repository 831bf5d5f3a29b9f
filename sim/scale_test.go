package sim_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// dataCenter returns a ring with chordd's defaults on a fast network, in which every server stores some keys.
func dataCenter(t *testing.T, servers int, seed uint64) *sim.World {
	o := sim.DefaultOptions()
	o.Seed, o.Config, o.VNodes, o.Placement = seed, defaults.Node(), defaults.VNodes, defaults.Placement
	o.Latency, o.SyncLatency = sim.UniformLatency{Min: 200 * time.Microsecond, Max: time.Millisecond}, time.Millisecond
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = true
	w := newRing(t, servers, o)
	for i := range 5 * servers {
		h := w.Host(i % servers)
		h.Go(func() {
			if _, err := h.Process().Do(context.Background(), putOf(fmt.Sprint(i))); err != nil {
				t.Error(err)
			}
		})
	}
	run(t, w, time.Second)
	return w
}

func putOf(key string) node.Op {
	return node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("v")}
}

// writeLoad counts the writes of clients that retry until they succeed.
type writeLoad struct {
	w             *sim.World
	started, done int
	longest       time.Duration
}

// write must run as a task of h.
func (l *writeLoad) write(h *sim.Host, key string) {
	began := l.w.Now()
	l.started++
	for {
		if _, err := h.Process().Do(context.Background(), putOf(key)); err == nil {
			break
		}
		if err := h.Runtime().Sleep(context.Background(), 10*time.Millisecond); err != nil {
			return
		}
	}
	l.done++
	l.longest = max(l.longest, l.w.Now()-began)
}

// saturate starts 16 clients at each host, which keep writing keys that the host owns.
func saturate(t *testing.T, w *sim.World, hosts []*sim.Host) *writeLoad {
	const clients = 16
	owned := make(map[string][]string)
	on(t, hosts[0], w, func(p *node.Process) {
		for i := range 100 * len(w.Hosts()) {
			r, err := p.Do(context.Background(), putOf(fmt.Sprint(i)))
			if err != nil {
				t.Error(err)
			}
			owned[r.Owner.Addr] = append(owned[r.Owner.Addr], fmt.Sprint(i))
		}
	})
	l, random := &writeLoad{w: w}, w.Rand("clients")
	for _, h := range hosts {
		keys := owned[h.Addr()]
		for client := range clients {
			h.Go(func() {
				for h.Runtime().Sleep(context.Background(), time.Duration(random.IntN(2000))*time.Microsecond) == nil {
					l.write(h, keys[client+clients*random.IntN(len(keys)/clients)])
				}
			})
		}
	}
	run(t, w, 100*time.Millisecond)
	return l
}

// Busy owners send a batch to only a few of their replicas at once.
func TestMessagesPerWriteAmongNine(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	w := dataCenter(t, 9, 1)
	load := saturate(t, w, w.Hosts())
	writes, sent := load.done, w.Stats().Requests[sim.MethodApply].Messages
	run(t, w, 300*time.Millisecond)
	writes, sent = load.done-writes, w.Stats().Requests[sim.MethodApply].Messages-sent
	each := float64(sent) / float64(writes)
	t.Logf("%d writes, with %.2f messages to replicas for each", writes, each)
	if writes == 0 || each > 0.45 {
		t.Error("want at most 0.45")
	}
}

// Whichever replica fails, a busy owner does not wait until the transport sends the held messages, which takes 50 ms.
func TestSlowRoundReleasesHeldMessages(t *testing.T) {
	skipUnderRace(t)
	for name, fault := range map[string]struct {
		begin func(*sim.Host)
		most  time.Duration
	}{
		"hang":      {(*sim.Host).Pause, 20 * time.Millisecond},
		"slow disk": {func(h *sim.Host) { h.SetSlowDisk(100) }, 20 * time.Millisecond},
		"error":     {func(h *sim.Host) { h.SetFullDisk(true) }, 10 * time.Millisecond},
	} {
		for victim := 1; victim <= 2; victim++ {
			w := dataCenter(t, 3, 1)
			load := saturate(t, w, w.Hosts()[:1])
			fault.begin(w.Host(victim))
			run(t, w, 150*time.Millisecond)
			if load.longest > fault.most {
				t.Errorf("%s of server %d: a write took %v, want at most %v", name, victim, load.longest, fault.most)
			}
		}
	}
}

// Failovers are fast in a ring of nine that has been stable for a while, and gets 1,000 writes per second. This test
// asserts the times in virtual time. TestFailoverTimes in internal/e2e measures them with real servers.
func TestFailoverTimesAmongNine(t *testing.T) {
	testtier.FullOnly(t)
	const ms = time.Millisecond
	block := func(blocked func(from, to int) bool) func(*sim.World) {
		return func(w *sim.World) { w.Net().BlockCalls(blocked) }
	}
	cut := func(between func(low, high int) bool) func(*sim.World) {
		return func(w *sim.World) { w.Net().CutLinks(func(a, b int) bool { return between(min(a, b), max(a, b)) }) }
	}
	for _, fault := range []struct {
		name  string
		most  time.Duration
		begin func(*sim.World)
	}{
		{"kill", 200 * ms, func(w *sim.World) { w.Host(0).Kill() }},
		{"hang", 600 * ms, func(w *sim.World) { w.Host(0).Pause() }},
		{"power loss", 600 * ms, func(w *sim.World) { w.Host(0).Crash() }},
		{"isolation", 600 * ms, func(w *sim.World) { w.Net().Partition(w.Host(0), 1) }},
		{"cut link", 600 * ms, cut(func(low, high int) bool { return low == 1 && high == 8 })},
		{"bridge partition", 600 * ms, cut(func(low, high int) bool { return low < 4 && high > 4 })},
		{"mute server", 900 * ms, block(func(from, to int) bool { return from == 0 && to != 0 })},
		{"deaf server", 600 * ms, block(func(from, to int) bool { return from != 0 && to == 0 })},
	} {
		t.Run(fault.name, func(t *testing.T) {
			for seed := range uint64(3) {
				w := dataCenter(t, 9, 1+seed)
				run(t, w, time.Minute)
				load, random := &writeLoad{w: w}, w.Rand("clients")
				for i := range 3000 {
					h := w.Host(1 + i%8) // only the clients of healthy servers count
					w.At(w.Now()+time.Duration(random.Float64()*float64(3*time.Second)), func() {
						h.Go(func() { load.write(h, fmt.Sprint(i)) })
					})
				}
				run(t, w, 500*ms)
				fault.begin(w)
				run(t, w, 4*time.Second)
				t.Logf("seed %d: the longest write took %v", w.Seed(), load.longest.Round(ms))
				if load.done < load.started || load.longest > fault.most {
					t.Errorf("%d of %d writes have succeeded, want all within %v", load.done, load.started, fault.most)
				}
			}
		})
	}
}

// A readiness check soon turns to the other partners if the first one hangs, even if that one is known to be slow.
func TestReadinessWithHungPartner(t *testing.T) {
	skipUnderRace(t)
	for _, servers := range []int{3, 9} {
		w := dataCenter(t, servers, 1)
		w.Host(1).Pause()
		on(t, w.Host(0), w, func(p *node.Process) {
			for range 10 {
				p.HearRoundTrip(w.Host(1).Addr(), time.Second, 0)
			}
			for range servers { // each partner is the first one once
				ctx, cancel := w.Host(0).Runtime().WithTimeout(context.Background(), 300*time.Millisecond)
				if err := p.CheckQuorum(ctx); err != nil || ctx.Err() != nil {
					t.Errorf("%d servers: the check returned %v, and its context has the error %v", servers, err, ctx.Err())
				}
				cancel()
			}
		})
	}
}

// The background traffic of a server hardly grows with the ring. Each server checks its readiness every second, as
// chordd does while it has clients. With -v, the test prints the table in docs/measurements.md.
func TestBackgroundTraffic(t *testing.T) {
	testtier.FullOnly(t)
	skipUnderRace(t)
	sizes := []int{10, 30, 100}
	if testtier.Long() {
		sizes = []int{10, 30, 100, 300, 1000}
	}
	for _, servers := range sizes {
		t.Run(fmt.Sprint(servers), func(t *testing.T) {
			const period = 5 * time.Minute // includes one pass over the fingers
			w := dataCenter(t, servers, 1)
			run(t, w, 90*time.Second)
			for _, h := range w.Hosts() {
				h.Go(func() {
					for ctx := context.Background(); h.Runtime().Sleep(ctx, time.Second) == nil; {
						if err := h.Process().CheckQuorum(ctx); err != nil {
							t.Error(err)
						}
					}
				})
			}
			before := w.Stats()
			run(t, w, period)
			after, serverSeconds := w.Stats(), period.Seconds()*float64(servers)
			rpcs := 0.0
			for m := range after.Requests {
				rpcs += float64(after.Requests[m].Messages-before.Requests[m].Messages) / serverSeconds
			}
			t.Logf("per server and second: %.1f RPCs with %.0f bytes, and %.0f bytes of gossip",
				rpcs, float64(after.Total().Bytes-before.Total().Bytes)/serverSeconds, sim.DefaultGossip().Cost(servers, 0, 0).Total())
			if rpcs > 3.5 {
				t.Error("want at most 3.5 RPCs")
			}
		})
	}
}
