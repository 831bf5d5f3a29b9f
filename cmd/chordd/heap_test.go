package main

import (
	"bytes"
	"os"
	"os/exec"
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

func TestPercentFor(t *testing.T) {
	for live, want := range map[uint64]int{0: 400, 8 << 20: 400, 32 << 20: 150, 64 << 20: 100, 1 << 30: 53} {
		if got := percentFor(live, false); got != want {
			t.Errorf("%d MiB: got %d, want %d", live>>20, got, want)
		}
	}
	for live, want := range map[uint64]int{0: 400, 8 << 20: 400, 32 << 20: 125, 64 << 20: 75, 1 << 30: 50} {
		if got := percentFor(live, true); got != want {
			t.Errorf("%d MiB in memory: got %d, want %d", live>>20, got, want)
		}
	}
}

// The cache tests in internal/e2e use these limits in place of a container.
func TestHeapLimit(t *testing.T) {
	for onDisk, want := range map[bool]int64{true: 128 << 20, false: 192 << 20} {
		if got := heapLimit(256<<20, onDisk); got != want {
			t.Errorf("on disk is %t: got %d MiB, want %d", onDisk, got>>20, want>>20)
		}
	}
	if got := heapLimit(16<<30, true); got != 11<<30 {
		t.Errorf("got %d MiB of 16 GiB, want three quarters without the cache", got>>20)
	}
}

// GOGC follows what is live, up and down, collection after collection.
func TestPaceHeap(t *testing.T) {
	// In a program of its own: what other tests have left would be live, too, and nothing ends the pacing.
	const alone = "CHORD_TEST_HEAP"
	if os.Getenv(alone) == "" {
		run := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestPaceHeap$", "-test.v")
		run.Env = append(os.Environ(), alone+"=1")
		if out, err := run.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("--- PASS: TestPaceHeap")) {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}
	paceHeap()
	percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	until := func(what string, ok func(percent uint64) bool) {
		t.Helper()
		for deadline := time.Now().Add(20 * time.Second); ; {
			runtime.GC()
			metrics.Read(percent)
			got := percent[0].Value.Uint64()
			if ok(got) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: GOGC is %d", what, got)
			}
		}
	}
	until("little is live", func(p uint64) bool { return p == maxPercent })
	much := make([]byte, 256<<20)
	until("much is live", func(p uint64) bool { return p <= 100 })
	runtime.KeepAlive(much)
	until("little is live again", func(p uint64) bool { return p == maxPercent })
}

func TestQuietServerKeepsLittleGarbage(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		collections, percent := make(chan uint64), make(chan int, 1)
		defer close(collections)
		go followCollections(collections, func(p int) { percent <- p })
		got := maxPercent
		for i, step := range []struct {
			after time.Duration
			want  int
		}{{time.Second, maxPercent}, {5 * time.Second, maxPercent}, {time.Minute, quietPercent}, {5 * time.Second, quietPercent}, {time.Second, maxPercent}} {
			time.Sleep(step.after)
			collections <- 8 << 20
			synctest.Wait()
			select {
			case got = <-percent:
			default:
			}
			if got != step.want {
				t.Errorf("collection %d, after %v: GOGC is %d, want %d", i, step.after, got, step.want)
			}
		}
	})
}
