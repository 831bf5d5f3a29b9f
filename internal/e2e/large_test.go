package e2e

import (
	"context"
	"flag"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

var (
	largeServers  = flag.Int("large.servers", 0, "run TestLargeRing with this many servers; it needs the whole machine")
	largeIdle     = flag.Duration("large.idle", 5*time.Minute, "how long the ring of TestLargeRing must stay calm")
	largeReplaced = flag.Int("large.replaced", 10, "servers that TestLargeRing kills and replaces")
)

const (
	largeSeeds    = 3
	formWithin    = 5 * time.Minute
	calmWithin    = time.Minute
	keysPerServer = 30
	burstFor      = 10 * time.Second
	burstFactor   = 5
)

// largeRing is an encrypted ring of real servers with default settings, which share this machine.
type largeRing struct {
	t       *testing.T
	servers []*chordd // the members; the seeds come first
	spares  []*chordd
	secret  string
}

// Many servers on few processors form a ring, serve, and become calm by themselves after an overload.
func TestLargeRing(t *testing.T) {
	if *largeServers == 0 {
		t.Skip("needs -large.servers")
	}
	quickTier(t)
	t.Run("one by one", func(t *testing.T) {
		r := newLargeRing(t)
		r.form(largeSeeds)
		r.importKeys()
	})
	t.Run("all at once", func(t *testing.T) {
		r := newLargeRing(t)
		r.form(len(r.servers))
		r.importKeys()
		r.burst()
		time.Sleep(calmWithin)
		r.wantCalm()
		r.replaceServers()
	})
}

func newLargeRing(t *testing.T) *largeRing {
	all := make([]*chordd, *largeServers+*largeReplaced)
	var seeds []string
	for i := range all {
		all[i] = newChordd(t, fmt.Sprint("server-", i))
		if i < largeSeeds {
			seeds = append(seeds, all[i].listen)
		}
	}
	encrypt(t, all)
	for _, d := range all {
		d.args = append(d.args, "--join", strings.Join(seeds, ","))
	}
	return &largeRing{t: t, servers: all[:*largeServers], spares: all[*largeServers:], secret: all[0].args[1]}
}

// form starts the founders together, and then the other servers in turn. It returns when the ring has settled.
func (r *largeRing) form(founders int) {
	began := time.Now()
	for _, d := range r.servers[:founders] {
		d.start("--bootstrap-expect", strconv.Itoa(founders))
	}
	for i, d := range r.servers {
		if i >= founders {
			d.start()
		}
		r.awaitReady(d, began.Add(formWithin))
	}
	r.t.Logf("%d servers are ready after %v", len(r.servers), time.Since(began).Round(time.Second))
	for err := r.settled(); err != nil; err = r.settled() {
		if time.Since(began) > formWithin {
			r.t.Fatalf("the ring has not settled within %v: %v", formWithin, err)
		}
		time.Sleep(time.Second)
	}
	r.t.Logf("the ring has settled after %v", time.Since(began).Round(time.Second))
}

// settled returns nil if all replicas are in sync.
func (r *largeRing) settled() error {
	for _, d := range r.servers {
		if _, err := d.get("/readyz?settled"); err != nil {
			return err
		}
	}
	return nil
}

func (r *largeRing) awaitReady(d *chordd, deadline time.Time) {
	for err := d.ready(); err != nil; err = d.ready() {
		if !d.running() || time.Now().After(deadline) {
			r.t.Fatalf("not ready in time: %v", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// importKeys runs one chord mput with its default timeouts.
func (r *largeRing) importKeys() {
	args := []string{"--server", r.servers[0].listen, "--context", r.secret, "mput"}
	for i := range keysPerServer * len(r.servers) {
		args = append(args, fmt.Sprintf("key:%d=%0100d", i, i))
	}
	began := time.Now()
	if out := chord(r.t, args...); out.code != 0 {
		r.t.Errorf("chord mput: exit code %d\n%s", out.code, out.stderr[max(len(out.stderr)-1000, 0):])
	}
	r.t.Logf("chord mput took %v", time.Since(began).Round(100*time.Millisecond))
}

func (r *largeRing) client() *rpc.Client {
	cfg := rpc.DefaultClientConfig()
	for _, d := range r.servers[:largeSeeds] {
		cfg.Servers, cfg.Access = append(cfg.Servers, d.listen), d.pass
	}
	c, err := rpc.NewClient(cfg)
	if err != nil {
		r.t.Fatal(err)
	}
	r.t.Cleanup(func() { _ = c.Close() })
	return c
}

// burst measures how many writes the ring completes for waiting clients, and then offers burstFactor times as many.
func (r *largeRing) burst() {
	c := r.client()
	var offered, done atomic.Int64
	put := func() {
		key := fmt.Append(nil, "burst:", offered.Add(1)%10_000)
		if _, err := c.Put(r.t.Context(), key, make([]byte, 100), node.LevelQuorum); err == nil {
			done.Add(1)
		}
	}
	var writers sync.WaitGroup
	for range 2 { // the first round opens the connections
		done.Store(0)
		end := time.Now().Add(burstFor / 2)
		for range 2 * len(r.servers) {
			writers.Go(func() {
				for time.Now().Before(end) {
					put()
				}
			})
		}
		writers.Wait()
	}
	capacity := float64(done.Swap(0)) / (burstFor / 2).Seconds()
	if capacity == 0 {
		r.t.Fatal("the ring has completed no write")
	}
	started := 0
	for began := time.Now(); time.Since(began) < burstFor; time.Sleep(10 * time.Millisecond) {
		for ; float64(started) < burstFactor*capacity*min(time.Since(began), burstFor).Seconds(); started++ {
			writers.Go(put)
		}
	}
	writers.Wait()
	_ = c.Close()
	r.t.Logf("the capacity is %.0f writes per second; %d of the burst's %d writes succeeded", capacity, done.Load(), started)
}

// unrestMetrics matches the counters of elections, of suspected peers, and of deaths that gossip has reported.
var unrestMetrics = regexp.MustCompile(`(?m)^(chord_claim_seconds_count|chord_peer_failures_total|chord_gossip_events_total\{event="dead")\S* (\S+)$`)

// unrest returns the sums of unrestMetrics over all servers.
func (r *largeRing) unrest() map[string]float64 {
	sums := map[string]float64{}
	for _, d := range r.servers {
		page, err := d.get("/metrics")
		if err != nil {
			r.t.Fatal(err)
		}
		for _, match := range unrestMetrics.FindAllStringSubmatch(page, -1) {
			value, _ := strconv.ParseFloat(match[2], 64)
			sums[match[1]] += value
		}
	}
	if len(sums) == 0 {
		r.t.Fatal("the servers export none of the metrics")
	}
	return sums
}

func (r *largeRing) wantCalm() {
	before := r.unrest()
	time.Sleep(*largeIdle)
	for name, now := range r.unrest() {
		if now != before[name] {
			r.t.Errorf("in %v without load, %s has grown by %v", *largeIdle, name, now-before[name])
		}
	}
}

// replaceServers kills servers and starts new ones in turn, while a client writes ten new keys a second.
func (r *largeRing) replaceServers() {
	c := r.client()
	ctx, stop := context.WithCancel(r.t.Context())
	defer stop()
	var acknowledged [][]byte
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			key := fmt.Append(nil, "kept:", i)
			if _, err := c.Put(ctx, key, key, node.LevelQuorum); err == nil {
				acknowledged = append(acknowledged, key)
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	for i, spare := range r.spares {
		r.servers[largeSeeds+i].kill()
		r.servers[largeSeeds+i] = spare
		spare.start()
		r.awaitReady(spare, time.Now().Add(formWithin))
		// Until the replicas are in sync, the next death could cost a key range its quorum.
		eventually(r.t, time.Minute, "in sync", r.settled)
	}
	stop()
	writer.Wait()
	if len(acknowledged) == 0 {
		r.t.Error("no write has succeeded")
	}
	for _, key := range acknowledged {
		if got, err := c.Get(r.t.Context(), key, node.LevelQuorum); err != nil || string(got.Value) != string(key) {
			r.t.Fatalf("%s: got %q, %v", key, got.Value, err)
		}
	}
	r.t.Logf("all %d acknowledged writes have survived", len(acknowledged))
}
