package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"path"
	"path/filepath"
	"regexp"
	"slices"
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
	largeLogs     = flag.String("large.logs", "", "an existing directory in which TestLargeRing keeps the servers' logs")
)

const (
	largeSeeds    = 3
	formWithin    = 5 * time.Minute
	calmWithin    = time.Minute
	keysPerServer = 30
	burstFor      = 10 * time.Second
	burstFactor   = 5
	warmRounds    = 3 // rounds without an error, before the capacity counts as known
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
	t.Run("all at once", func(t *testing.T) {
		r := newLargeRing(t)
		r.form(len(r.servers))
		r.phase("import", r.importKeys)
		r.phase("settling", func() { r.awaitSettled(formWithin) })
		r.phase("burst", r.burst)
		r.phase("recovery", func() { time.Sleep(calmWithin) })
		r.phase("calm", r.wantCalm)
		r.phase("replacement", r.replaceServers)
	})
	t.Run("one by one", func(t *testing.T) {
		r := newLargeRing(t)
		r.form(largeSeeds)
		r.phase("import", r.importKeys)
	})
}

// phase runs a part of the test, and logs its time and the counters at its end. A run is expensive, so a phase that fails
// does not end the test.
func (r *largeRing) phase(name string, run func()) {
	began := time.Now()
	run()
	r.t.Logf("%s: from %s, for %v", name, began.Format(time.TimeOnly), time.Since(began).Round(100*time.Millisecond))
	sums, silent := r.sum(loadMetrics)
	r.t.Logf("%s: %v; %d servers did not respond", name, sums, silent)
}

func newLargeRing(t *testing.T) *largeRing {
	all := make([]*chordd, *largeServers+*largeReplaced)
	var seeds []string
	for i := range all {
		all[i] = newChordd(t, fmt.Sprint("server-", i))
		if *largeLogs != "" {
			all[i].log = filepath.Join(*largeLogs, path.Base(t.Name())+"-"+all[i].name+".log")
		}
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

// form starts the founders together, and then the other servers in turn. It returns as soon as all are ready.
func (r *largeRing) form(founders int) {
	began := time.Now()
	for _, d := range r.servers[:founders] {
		d.start("--bootstrap-expect", strconv.Itoa(founders))
	}
	for i, d := range r.servers {
		if i >= founders {
			d.start()
		}
		if err := awaitReady(d, began.Add(2*formWithin)); err != nil {
			r.t.Fatal(err)
		}
		if i%10 == 0 || i == len(r.servers)-1 {
			r.t.Logf("%s is ready after %v", d.name, time.Since(began).Round(time.Second))
		}
	}
	if took := time.Since(began); took > formWithin {
		r.t.Errorf("the ring has formed in %v, want at most %v", took.Round(time.Second), formWithin)
	}
}

// awaitSettled reports whether each server finds its replicas in sync within the given time.
func (r *largeRing) awaitSettled(within time.Duration) bool {
	deadline := time.Now().Add(within)
	for _, d := range r.servers {
		for _, err := d.get("/readyz?settled"); err != nil; _, err = d.get("/readyz?settled") {
			if time.Now().After(deadline) {
				r.t.Errorf("the ring has not settled within %v: %v", within, err)
				return false
			}
			time.Sleep(200 * time.Millisecond)
		}
	}
	return true
}

func awaitReady(d *chordd, deadline time.Time) error {
	for err := d.ready(); err != nil; err = d.ready() {
		if !d.running() || time.Now().After(deadline) {
			return fmt.Errorf("not ready in time: %w", err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	return nil
}

// importKeys runs one chord mput with its default timeouts.
func (r *largeRing) importKeys() {
	args := []string{"--server", r.servers[0].listen, "--context", r.secret, "-o", "json", "mput"}
	for i := range keysPerServer * len(r.servers) {
		args = append(args, fmt.Sprintf("key:%d=%0100d", i, i))
	}
	out, err := tryChord(r.t.Context(), nil, args...)
	if err != nil {
		r.t.Errorf("chord mput: %v", errors.Unwrap(err)) // the whole text has all arguments
		return
	}
	failures := errorKinds{}
	for line := range strings.Lines(out.stdout) {
		var key struct{ Error *struct{ Message string } }
		if err := json.Unmarshal([]byte(line), &key); err != nil {
			failures.add(err.Error())
		} else if key.Error != nil {
			failures.add(key.Error.Message)
		}
	}
	if out.code != 0 {
		r.t.Errorf("chord mput: exit code %d\n%s%v", out.code, out.stderr, failures)
	}
}

// errorKinds counts error messages, without their keys, addresses and numbers.
type errorKinds map[string]int

var errorDetails = regexp.MustCompile(`"[^"]*"| \(.*\)$|[0-9a-f]*\d[\w.:]*`)

func (k errorKinds) add(message string) { k[errorDetails.ReplaceAllString(message, "#")]++ }

func (k errorKinds) String() string {
	var b strings.Builder
	for _, kind := range slices.Sorted(maps.Keys(k)) {
		fmt.Fprintf(&b, "\n%6d %s", k[kind], kind)
	}
	return b.String()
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
	var offered, done, failed atomic.Int64
	put := func() {
		key := fmt.Append(nil, "burst:", offered.Add(1)%10_000)
		if _, err := c.Put(r.t.Context(), key, make([]byte, 100), node.LevelQuorum); err == nil {
			done.Add(1)
		} else {
			failed.Add(1)
		}
	}
	var writers sync.WaitGroup
	// The first rounds mostly open connections, and would show a tiny capacity.
	var capacity float64
	for began, faultless := time.Now(), 0; faultless < warmRounds; {
		if time.Since(began) > formWithin {
			r.t.Errorf("writes of waiting clients still fail after %v", formWithin)
			return
		}
		end := time.Now().Add(burstFor / 2)
		for range 2 * len(r.servers) {
			writers.Go(func() {
				for time.Now().Before(end) {
					put()
				}
			})
		}
		writers.Wait()
		capacity = max(capacity, float64(done.Swap(0))/(burstFor/2).Seconds())
		if n := failed.Swap(0); n == 0 {
			faultless++
		} else {
			r.t.Logf("%d writes of waiting clients have failed in the round until %v", n, time.Since(began).Round(time.Second))
		}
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
const unrestMetrics = `chord_claim_seconds_count|chord_peer_failures_total|chord_gossip_events_total\{event="dead"`

// loadMetrics adds the servers' connections, RPCs and CPU time.
const loadMetrics = unrestMetrics + `|chord_rpc_connections|chord_rpc_requests_total|process_cpu_seconds_total`

// sum adds up the metrics whose names match a pattern, over all servers.
func (r *largeRing) sum(names string) (sums map[string]float64, silent int) {
	metrics := regexp.MustCompile(`(?m)^(` + names + `)\S* (\S+)$`)
	sums = map[string]float64{}
	for _, d := range r.servers {
		page, err := d.get("/metrics")
		if err != nil {
			silent++
		}
		for _, match := range metrics.FindAllStringSubmatch(page, -1) {
			value, _ := strconv.ParseFloat(match[2], 64)
			sums[match[1]] += value
		}
	}
	return sums, silent
}

func (r *largeRing) wantCalm() {
	before, silentBefore := r.sum(unrestMetrics)
	time.Sleep(*largeIdle)
	after, silentAfter := r.sum(unrestMetrics)
	if len(after) == 0 || silentBefore+silentAfter > 0 {
		r.t.Errorf("got %d of the metrics; %d and then %d servers did not respond", len(after), silentBefore, silentAfter)
	}
	for name, now := range after {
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
	failures := errorKinds{}
	var writer sync.WaitGroup
	writer.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			key := fmt.Append(nil, "kept:", i)
			if _, err := c.Put(ctx, key, key, node.LevelQuorum); err == nil {
				acknowledged = append(acknowledged, key)
			} else if ctx.Err() == nil {
				failures.add(err.Error())
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	for i, spare := range r.spares {
		r.servers[largeSeeds+i].kill()
		r.servers[largeSeeds+i] = spare
		spare.start()
		began := time.Now()
		if err := awaitReady(spare, began.Add(formWithin)); err != nil {
			r.t.Error(err)
			break
		}
		ready := time.Since(began).Round(time.Second)
		// Until the replicas are in sync, the next death could cost a key range its quorum.
		if settled := r.awaitSettled(patience(time.Minute)); !settled {
			break
		}
		r.t.Logf("%s is ready after %v, and in sync after %v", spare.name, ready, time.Since(began).Round(time.Second))
	}
	stop()
	writer.Wait()
	if len(acknowledged) == 0 {
		r.t.Error("no write has succeeded")
	}
	for _, key := range acknowledged {
		if got, err := c.Get(r.t.Context(), key, node.LevelQuorum); err != nil || string(got.Value) != string(key) {
			r.t.Errorf("%s: got %q, %v", key, got.Value, err)
			break
		}
	}
	r.t.Logf("%d writes were acknowledged; the others have failed with:%v", len(acknowledged), failures)
}
