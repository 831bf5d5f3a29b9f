package env

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node/kv"
)

// seeded is a Runtime with reproducible randomness, for one goroutine.
type seeded struct {
	*kv.Live
	source rand.Source
}

func (s seeded) Uint64() uint64 { return s.source.Uint64() }

// Repeated calls of After run the function once, at the earliest requested time.
func TestPutOff(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		rt := kv.NewLive()
		defer rt.Close()
		e := &Env{Runtime: seeded{rt, rand.NewPCG(1, 2)}, Context: t.Context()}
		var next Alarm
		var repairs atomic.Int32
		for i := range 100 {
			for _, d := range []time.Duration{5 * time.Second, time.Second, 2 * time.Second} {
				e.After(&next, d, func(context.Context) { repairs.Add(1) })
			}
			if time.Sleep(time.Second / 10); i == 5 && repairs.Load() > 0 {
				t.Error("it has happened before its time")
			}
		}
		if got := repairs.Load(); got < 8 || got > 14 {
			t.Errorf("%d repairs in ten seconds, want one a second", got)
		}
	})
}

func TestJitterKeepsDelaysPositive(t *testing.T) {
	e := &Env{Runtime: seeded{source: rand.NewPCG(1, 2)}}
	for d := range time.Duration(10) {
		if got := e.Jitter(d); (got > 0) != (d > 0) {
			t.Errorf("Jitter(%v) = %v", d, got)
		}
	}
}
