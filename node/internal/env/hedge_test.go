package env

import (
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// For any latency distribution, about one response in twenty counts as late, and none does if the latency is constant.
// The delay is half of RingTimeout for an unknown peer, and never exceeds RingTimeout.
func TestLate(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	const mean = 80 * time.Millisecond
	for name, d := range map[string]struct {
		draw     func() float64 // in units of the mean
		min, max float64
	}{
		"exponential":   {rng.ExpFloat64, 0.02, 0.08},
		"two messages":  {func() float64 { return (rng.ExpFloat64() + rng.ExpFloat64()) / 2 }, 0.01, 0.07},
		"normal":        {func() float64 { return 1 + rng.NormFloat64()/4 }, 0.003, 0.05},
		"uniform":       {func() float64 { return 2 * rng.Float64() }, 0, 0.02},
		"one in twenty": {func() float64 { return 1 + 9*float64(rng.IntN(20)/19) }, 0.03, 0.06},
		"constant":      {func() float64 { return 1 }, 0, 0},
	} {
		cfg := kv.DefaultConfig()
		cfg.RingTimeout = time.Hour
		e := &Env{Config: &cfg}
		peer := []ring.Ref{{Addr: "a"}}
		if got, want := e.Late(peer), cfg.RingTimeout/2; got != want {
			t.Errorf("a stranger has %v, want %v", got, want)
		}
		const calls = 20_000
		late := 0
		for i := range calls {
			rtt := time.Duration(max(0, d.draw()) * float64(mean))
			if i > 0 && rtt > e.Late(peer) {
				late++
			}
			e.RoundTrips.Observe("a", rtt)
		}
		if share := float64(late) / calls; share < d.min || share > d.max {
			t.Errorf("%s: %.1f %% of the answers are late, want %.1f to %.1f", name, 100*share, 100*d.min, 100*d.max)
		}
		cfg.RingTimeout = mean / 2
		if got := e.Late(peer); got != cfg.RingTimeout {
			t.Errorf("%s: waits for %v, want no more than %v", name, got, cfg.RingTimeout)
		}
	}
}

// busy is a Runtime on an overloaded CPU. A task that starts another task or sets a timer may be delayed.
type busy struct {
	*kv.Live
	pause func()
}

func (b busy) Go(f func()) {
	b.Live.Go(f)
	b.pause()
}

func (b busy) AfterFunc(d time.Duration, f func()) (stop func()) {
	stop = b.Live.AfterFunc(d, f)
	b.pause()
	return stop
}

// hedged is one run of Env.Hedge, with the duration and outcome of each call, and the results.
type hedged struct {
	t        *testing.T
	n, need  int
	patience time.Duration
	takes    []time.Duration
	fails    []bool

	mu                    sync.Mutex
	began                 time.Time
	called, heard         []bool
	begun, answers, fewer int // the calls that were made, that succeeded, and that failed
	thens                 int
}

// run returns when all calls have ended.
func (h *hedged) run(e *Env) {
	h.called, h.heard, h.began = make([]bool, h.n), make([]bool, h.n), time.Now()
	e.Hedge(h.n, h.need, h.patience, h.call, h.done, h.then)
	time.Sleep(time.Second)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.thens != 1 {
		h.t.Errorf("%d of %d calls needed, %v: ended %d times", h.need, h.n, h.takes, h.thens)
	}
}

func (h *hedged) call(i int) error {
	h.mu.Lock()
	if i >= h.n || h.called[i] {
		h.t.Errorf("call %d of %d is made, or made again", i, h.n)
		h.mu.Unlock()
		return nil
	}
	h.called[i] = true
	h.begun++
	h.mu.Unlock()
	time.Sleep(h.takes[i])
	if h.fails[i] {
		return errors.New("failed")
	}
	return nil
}

func (h *hedged) done(i int, err error) (enough bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if i >= h.n {
		return false // call has already reported the error
	}
	if h.thens > 0 || h.heard[i] || h.answers == h.need {
		h.t.Errorf("call %d is heard of again, or after the end", i)
	}
	h.heard[i] = true
	if err != nil {
		h.fewer++
	} else {
		h.answers++
	}
	return h.answers == h.need
}

func (h *hedged) then() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.thens++
	inVain := h.begun == h.answers+h.fewer && h.begun >= min(h.n, h.need+h.fewer)
	if h.answers < h.need && !inVain && time.Since(h.began) < h.patience {
		h.t.Errorf("%d of %d calls needed: given up after %d answers and %d failures", h.need, h.n, h.answers, h.fewer)
	}
}

// For every order of calls, timeouts and the initial loop, Hedge makes each call at most once and no call beyond n. It
// reports the end exactly once: when there are enough responses, when no more can arrive, or after the last timeout.
func TestHedge(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 2))
		some := func() time.Duration { return time.Duration(rng.IntN(8)) * time.Millisecond }
		for range 3000 {
			h := hedged{t: t, n: rng.IntN(5), need: rng.IntN(6), patience: 1 + some()}
			for range h.n {
				h.takes, h.fails = append(h.takes, some()), append(h.fails, rng.IntN(3) == 0)
			}
			pause := some() / 2
			rt := busy{kv.NewLive(), func() { time.Sleep(pause) }}
			h.run(&Env{Runtime: rt})
			rt.Close()
		}
	})
}
