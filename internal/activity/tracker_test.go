package activity

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var epoch = time.Unix(1_700_000_000, 0)

func at(seconds int) time.Time { return epoch.Add(time.Duration(seconds) * time.Second) }

// newSeeded returns a Tracker that samples reproducibly. Keys that begin with a NUL byte are internal.
func newSeeded() *Tracker {
	t := New(epoch, func(stored []byte) Key {
		if bytes.HasPrefix(stored, []byte{0}) {
			return Key{Database: -1}
		}
		return Key{Name: stored}
	})
	t.random = rand.New(rand.NewPCG(1, 2)).Uint32
	return t
}

// use reports n operations in one second.
func (t *Tracker) use(second, n int, key func(i int) string) {
	for i := range n {
		b := t.Finished(Redis, Ops{Reads: 1}, time.Millisecond, at(second))
		b.Stored([]byte(key(i)))
	}
}

func within(got, want, tolerance float64) bool { return math.Abs(got-want) <= tolerance*want }

func TestSkewedLoad(t *testing.T) {
	tracker := newSeeded()
	zipf, hottest := rand.NewZipf(rand.New(rand.NewPCG(3, 4)), 1.01, 1, 1_000_000), 0
	for second := range 5 {
		tracker.use(second, 40_000, func(int) string {
			n := zipf.Uint64()
			if n == 0 {
				hottest++
			}
			return fmt.Sprint("key", n)
		})
	}
	s := tracker.Snapshot(at(5))
	if want := float64(hottest) / 5; string(s.Keys[0].Name) != "key0" || !within(s.Keys[0].Rate, want, 0.15) {
		t.Errorf("the hottest key is %s at %.0f/s, want key0 at %.0f/s", s.Keys[0].Name, s.Keys[0].Rate, want)
	}
	if s.Rates[Redis] != 40_000 || tracker.Rate(Redis, at(5)) != 40_000 || len(s.Tags) != 0 {
		t.Errorf("rates %v, tags %v", s.Rates, s.Tags)
	}
	if n := tracker.seconds[1].samples; n > 4000 {
		t.Errorf("%d of 40,000 keys were sampled", n)
	}
}

func TestHottestKeyChanges(t *testing.T) {
	tracker := newSeeded()
	for second := range 600 {
		tracker.use(second, 100, func(int) string { return "old" })
	}
	for second := 600; second < 605; second++ {
		tracker.use(second, 3, func(i int) string { return []string{"new", "new", "old"}[i] })
	}
	if s := tracker.Snapshot(at(605)); string(s.Keys[0].Name) != "new" || s.Keys[0].Rate != 2 || s.Keys[1].Rate != 1 {
		t.Errorf("five seconds after the change: %+v", s.Keys)
	}
	if s := tracker.Snapshot(at(700)); len(s.Keys) != 0 || s.Rates[Redis] != 0 || s.P99 != 0 {
		t.Errorf("an idle server reports %+v", s)
	}
}

// A sampler that takes every nth key would see only one key of this pattern.
func TestPeriodicLoad(t *testing.T) {
	tracker := newSeeded()
	for second := range 5 {
		tracker.use(second, 32_000, func(i int) string { return fmt.Sprint(i % 8) })
	}
	keys := tracker.Snapshot(at(5)).Keys
	if len(keys) != 8 || !within(keys[0].Rate, 4000, 0.2) || !within(keys[7].Rate, 4000, 0.2) {
		t.Errorf("eight keys at 4,000/s each are reported as %+v", keys)
	}
}

func TestUniformLoadHasNoHotKeys(t *testing.T) {
	tracker := newSeeded()
	tracker.use(0, 50_000, func(i int) string { return fmt.Sprint(i) })
	if keys := tracker.Snapshot(at(1)).Keys; len(keys) != 0 {
		t.Errorf("keys that were used once are reported as %+v", keys[0])
	}
}

func TestNames(t *testing.T) {
	tracker, long := newSeeded(), strings.Repeat("x", MaxName)
	b := tracker.Finished(GRPC, Ops{Reads: 1}, 0, at(0))
	for _, key := range []string{"{t}a", "{t}b", "{}c", long + "1", long + "22", "\x00page", ""} {
		b.Stored([]byte(key))
	}
	b.Key(Key{Database: 3, Name: []byte("{t}a")})
	b.Key(Key{Database: 16, Name: []byte("{t}a"), SingleShard: true})
	describe := func(hot []Hot) (all []string) {
		for _, h := range hot {
			all = append(all, fmt.Sprint(h.Database, " ", strings.Replace(string(h.Name), long, "long", 1), " ", h.Size, " ", h.Rate))
		}
		return slices.Sorted(slices.Values(all))
	}
	s := tracker.Snapshot(at(1))
	keys := []string{"0 long 129 1", "0 long 130 1", "0 {t}a 4 1", "0 {t}b 4 1", "0 {}c 3 1", "16 {t}a 4 1", "3 {t}a 4 1"}
	if got := describe(s.Keys); !slices.Equal(got, keys) {
		t.Errorf("keys %q, want %q", got, keys)
	}
	if got, want := describe(s.Tags), []string{"0 t 1 2", "16  0 1", "3 t 1 1"}; !slices.Equal(got, want) {
		t.Errorf("tags %q, want %q", got, want)
	}
}

func TestLatency(t *testing.T) {
	for took := 8 * time.Microsecond; took < 2*time.Minute; took += took/7 + 1 {
		if got := middleOf(bucketOf(took)); !within(float64(got), float64(took), 0.07) {
			t.Errorf("%v is reported as %v", took, got)
		}
	}
	tracker := newSeeded()
	tracker.Finished(Redis, Ops{Reads: 980}, time.Millisecond, at(0))
	tracker.Finished(Memcached, Ops{Reads: 19}, 50*time.Millisecond, at(1))
	tracker.Finished(GRPC, Ops{Reads: 1}, time.Hour, at(1))
	if s := tracker.Snapshot(at(2)); !within(float64(s.P50), 1e6, 0.07) || !within(float64(s.P99), 50e6, 0.07) {
		t.Errorf("p50 %v, p99 %v", s.P50, s.P99)
	}
}

func TestSlowest(t *testing.T) {
	tracker := newSeeded()
	run := func(second, millis int) {
		if b := tracker.Finished(GRPC, Ops{Reads: 1}, time.Duration(millis)*time.Millisecond, at(second)); b.Slow() {
			b.DescribeOp(nil, at(second), "get", fmt.Append(nil, millis))
		}
	}
	slowest := func(second int) (keys []string) {
		for _, c := range tracker.Snapshot(at(second)).Slowest {
			keys = append(keys, string(c.Args()[1]))
		}
		return keys
	}
	for _, millis := range rand.New(rand.NewPCG(5, 6)).Perm(100) {
		run(0, millis)
	}
	run(30, 1)
	if got, want := slowest(59), strings.Fields("99 98 97 96 95 94 93 92 91 90"); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	run(70, 2) // reuses the first period
	if got := slowest(70); !slices.Equal(got, []string{"2", "1"}) {
		t.Errorf("after a minute: %v", got)
	}
}

func TestNoAllocations(t *testing.T) {
	tracker, key, n := newSeeded(), []byte("{tag}key"), 0
	load := func() {
		for range 2000 { // 100 seconds, with latencies that keep setting records
			n++
			now := epoch.Add(time.Duration(n) * 50 * time.Millisecond)
			b := tracker.Finished(Redis, Ops{Reads: 1}, time.Duration(n), now)
			key[1] = byte(n)
			if b.Stored(key); b.Slow() {
				b.DescribeOp(nil, now, "get", key)
			}
		}
	}
	if allocs := testing.AllocsPerRun(1, load); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}

func TestConcurrentUse(t *testing.T) {
	tracker := newSeeded()
	tracker.random = func() uint32 { return 0 }
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for second := range 5 {
				tracker.use(second, 100, func(int) string { return "key" })
				tracker.Snapshot(at(second))
			}
		})
	}
	clients.Wait()
	if s := tracker.Snapshot(at(5)); s.Rates[Redis] != 400 || s.Keys[0].Rate != 400 {
		t.Errorf("got %+v, want 400/s", s)
	}
}

func BenchmarkOperation(b *testing.B) {
	tracker := newSeeded()
	tracker.random = rand.Uint32
	key, n := []byte("user:000000"), 0
	for b.Loop() { // 200,000 operations per second
		n++
		now := epoch.Add(time.Duration(n) * 5 * time.Microsecond)
		batch := tracker.Finished(Redis, Ops{Reads: 1}, time.Millisecond, now)
		key[9], key[10] = byte(n>>8), byte(n)
		if batch.Stored(key); batch.Slow() {
			batch.DescribeOp(nil, now, "get", key)
		}
	}
}

// Totals outlast the window of a Snapshot, and cover all protocols.
func TestTotals(t *testing.T) {
	tracker := New(at(0), nil)
	tracker.Finished(Redis, Ops{Reads: 500, Failed: 7}, time.Second, at(0))
	earlier := tracker.Totals()
	tracker.Finished(Memcached, Ops{Reads: 90, Writes: 8}, time.Millisecond, at(1))
	tracker.Finished(GRPC, One(true, true), 64*time.Millisecond, at(100))
	tracker.Finished(Embedded, One(false, false), 64*time.Millisecond, at(200))
	got := tracker.Totals().Since(earlier)
	if got.Reads != 91 || got.Writes != 9 || got.Failed != 1 {
		t.Errorf("got %d reads, %d writes and %d failures, want 91, 9 and 1", got.Reads, got.Writes, got.Failed)
	}
	if p50, p99 := got.Percentile(50).Round(time.Millisecond), got.Percentile(99).Round(8*time.Millisecond); p50 != time.Millisecond || p99 != 64*time.Millisecond {
		t.Errorf("got the percentiles %v and %v, want 1ms and 64ms", p50, p99)
	}
}
