package host

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// TestClocksToAsk: those that are connected come first, and who is chosen among equals is chance.
func TestClocksToAsk(t *testing.T) {
	addrs := []string{"a", "b", "c", "d", "e", "f", "g", "h"}
	for connected := range len(addrs) + 1 {
		asked := map[string]int{}
		const times = 1000
		for range times {
			chosen := clocksToAsk(addrs, func(addr string) bool { return slices.Index(addrs, addr) < connected })
			if slices.Sort(chosen); len(slices.Compact(chosen)) != clockPeers {
				t.Fatalf("asks %q, want %d different ones", chosen, clockPeers)
			}
			for _, addr := range chosen {
				asked[addr]++
			}
		}
		for i, addr := range addrs {
			always, never := i < connected && connected <= clockPeers, i >= connected && connected >= clockPeers
			if got := asked[addr]; always && got != times || never && got != 0 || !always && !never && (got == 0 || got == times) {
				t.Errorf("%d of %d are connected: number %d was asked %d of %d times", connected, len(addrs), i, got, times)
			}
		}
	}
	if got := clocksToAsk(addrs[:2], func(string) bool { return false }); len(got) != 2 {
		t.Errorf("of two asks %q", got)
	}
}

// TestOffset: whatever a call takes, a clock that agrees is not taken for one that is off, and one that is off by an
// hour shows.
func TestOffset(t *testing.T) {
	const most = 500 * time.Millisecond
	for _, took := range []time.Duration{0, time.Millisecond, most, 2 * time.Second} {
		for _, share := range []time.Duration{0, 1, 2} { // of the call, in halves, that had passed when the other clock was read
			for _, ahead := range []time.Duration{0, 200 * time.Millisecond, -200 * time.Millisecond, time.Hour, -time.Hour} {
				got := contract.ClockOffset(ahead-took+share*took/2, took, most)
				if agrees := got.Abs() <= most; agrees != (ahead.Abs() <= most) {
					t.Errorf("%v ahead, read after %d halves of %v: got %v", ahead, share, took, got)
				}
			}
		}
	}
}

// TestClockAfterStop: a process that was stopped has not noted more than it gave, so its first write does not wait when
// it is back.
func TestClockAfterStop(t *testing.T) { memnet.Bubble(t, testClockAfterStop) }

func testClockAfterStop(t *testing.T) {
	cfg := onDisk(t)
	r := mustStart(t, cfg)
	put(t, r.addr, "key", "value")
	upTo := func() time.Time {
		line, err := os.ReadFile(filepath.Join(cfg.Data, "clock"))
		if err != nil {
			t.Fatal(err)
		}
		at, err := time.Parse(time.RFC3339, strings.Fields(string(line))[0])
		if err != nil {
			t.Fatal(err)
		}
		return at
	}
	running := upTo()
	time.Sleep(time.Millisecond) // the noted time is the end of the millisecond of the last write
	if err := r.end(); err != nil {
		t.Fatal(err)
	}
	if stopped := upTo(); !stopped.Before(running) || stopped.After(time.Now()) {
		t.Errorf("noted up to %v while it ran, and %v now", running, stopped)
	}
}

// sleeper is a machine that has slept: its wall clock has gone on, the other one has not.
type sleeper struct {
	*node.Live
	slept atomic.Int64
}

func (s *sleeper) Now() time.Time { return s.Live.Now().Add(time.Duration(s.slept.Load())) }

// TestClockOfTheLast: when the machine of the only process that is left has slept, there is nobody to compare its clock
// with, though it knows those that have left the ring. It writes on.
func TestClockOfTheLast(t *testing.T) { memnet.Bubble(t, testClockOfTheLast) }

func testClockOfTheLast(t *testing.T) {
	machine := &sleeper{Live: node.NewLive()}
	defer machine.Close()
	cfg := node.DefaultConfig()
	clock := &clockWatch{timekeeper: newTimekeeper(machine, cfg.MaxClockAhead)}
	var err error
	id := node.Identity{Process: [16]byte{1}, VNodes: 1}
	if clock.core, err = node.New(cfg, id, "127.0.0.1:1", nil, clock.Timekeeper, store.NewMemory(), node.Events{}); err != nil {
		t.Fatal(err)
	}
	defer clock.core.Stop()
	if err := clock.core.Create(); err != nil {
		t.Fatal(err)
	}
	machine.slept.Store(int64(time.Hour))
	if clock.core.Status().ClockError == nil {
		t.Fatal("the clock has jumped, and nobody has noticed")
	}
	clock.compareWith([]node.Greeting{{Err: node.ErrUnreachable}})
	if err := clock.core.Status().ClockError; err != nil {
		t.Errorf("writes are refused: %v", err)
	}
}

// A machine that wakes before its network cannot tell a sleep from a wrong clock, so it blames its clock only after other
// servers have contradicted it.
func TestClockErrorNeedsWitnesses(t *testing.T) {
	for name, test := range map[string]struct {
		others   []time.Duration // how far their clocks are ahead of the time before the jump
		answered bool
		want     string
	}{
		"nobody answers":             {nil, false, "as it does after a sleep"},
		"it sleeps after the answer": {nil, true, "as it does after a sleep"},
		"the clock was right":        {[]time.Duration{time.Hour, time.Hour}, true, ""},
		"the clock was set":          {[]time.Duration{0, 0}, true, "this machine's clock is wrong"},
	} {
		raced.Bubble(t, func(t *testing.T) {
			machine := &sleeper{Live: node.NewLive()}
			defer machine.Close()
			var log strings.Builder
			clock := &clockWatch{timekeeper: newTimekeeper(machine, node.DefaultConfig().MaxClockAhead), log: zerolog.New(&log)}
			machine.slept.Store(int64(time.Hour))
			if test.others != nil {
				clock.Compare(test.others)
			}
			ok := clock.report(test.answered)
			lines := strings.Count(log.String(), "\n")
			if ok != (test.want == "") || ok != (lines == 0) || lines > 1 || !strings.Contains(log.String(), test.want) {
				t.Errorf("%s: got %v and the log %q, want %q", name, ok, &log, test.want)
			}
		})
	}
}
