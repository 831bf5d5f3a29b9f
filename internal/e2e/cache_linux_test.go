package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// startSmallServer starts a server with the heap limit that it would choose in a container of 256 MiB.
func startSmallServer(t *testing.T, args ...string) *chordd {
	t.Helper()
	d := newChordd(t, "server", args...)
	d.within = []string{"env", "GOMEMLIMIT=128MiB"}
	if slices.Contains(args, "memory") {
		d.within[1] = "GOMEMLIMIT=192MiB"
	}
	d.enableFrontends()
	d.start()
	waitReady(t, d)
	return d
}

// flood sets keys from four pipelining clients, and returns the time taken. Any error ends the test. The number of keys
// must be a multiple of 512.
func flood(t *testing.T, d *chordd, keys int, pair func(i int) (key, value string)) time.Duration {
	t.Helper()
	const clients, depth = 4, 128
	var writing sync.WaitGroup
	began := time.Now()
	for client := range clients {
		c := dialRedis(t, d)
		writing.Go(func() {
			var request []byte
			for first := client * depth; first < keys; first += clients * depth {
				request = request[:0]
				for i := range depth {
					k, v := pair(first + i)
					request = fmt.Appendf(request, "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(k), k, len(v), v)
				}
				_, _ = c.Write(request) // after a failure, the read fails too
				for range depth {
					if reply, err := c.line(); reply != "+OK" {
						t.Errorf("SET near key %d: %q, %v", first, reply, err)
						return
					}
				}
			}
		})
	}
	writing.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return time.Since(began)
}

// A cache takes twenty times its bound without an error, at half or more of the rate of a server that does not evict.
// Its size becomes steady, and no deleted or evicted key returns. The two servers take turns, so that both rates are
// measured under the same load of the machine.
func TestCacheTakesTwentyTimesItsBound(t *testing.T) {
	if !testtier.Long() {
		t.Skip("takes a minute: set CHORD_LONG=1")
	}
	fullTier(t)
	const rounds, keys, sampleEvery = 20, 64 << 10, 1000
	value := randomHex(1 << 10)
	inMemory := []string{"--store", "memory", "--max-memory", "102MiB"} // the default with 256 MiB
	cache := startSmallServer(t, append(inMemory, "--evict", "0=64MiB")...)
	c := dialRedis(t, cache)
	var evicting, plain time.Duration
	var stored, resident []float64
	gone := make(map[int]bool)
	for round := range rounds {
		pair := func(i int) (string, string) { return fmt.Sprint(round*keys + i), value }
		empty := startSmallServer(t, inMemory...)
		plain += flood(t, empty, keys, pair)
		empty.kill()
		evicting += flood(t, cache, keys, pair)

		f := figuresOf(t, []*chordd{cache})[cache]
		stored = append(stored, f["chord_store_memory_bytes"]/(1<<20))
		resident = append(resident, f["process_resident_memory_bytes"]/(1<<20))
		last := (round + 1) * keys / sampleEvery * sampleEvery
		if _, err := c.do(fmt.Sprint("DEL ", last)); err != nil {
			t.Fatal(err)
		}
		gone[last] = true
		for key := 0; key <= last; key += sampleEvery {
			got, err := c.do(fmt.Sprint("EXISTS ", key))
			if err != nil || gone[key] && got != "0" {
				t.Fatalf("round %d: EXISTS of the removed key %d: %q, %v", round, key, got, err)
			}
			gone[key] = got == "0"
		}
	}
	ratio := plain.Seconds() / evicting.Seconds()
	t.Logf("%.0f SETs per second, which is %.2f of the rate without eviction", rounds*keys/evicting.Seconds(), ratio)
	t.Logf("MiB after each round: stored %.0f, resident %.0f", stored, resident)
	if ratio < 0.5 {
		t.Error("eviction more than halves the rate")
	}
	if early, late := slices.Max(stored[:rounds/2]), slices.Max(stored[rounds/2:]); late == 0 || late > 1.1*early {
		t.Error("the size of the store is not steady")
	}
	if peak := slices.Max(resident); peak == 0 || peak > 256 {
		t.Errorf("the server has used %.0f MiB of memory, want at most 256", peak)
	}
}

// A cache on disk accepts keys whose tombstones would exceed the disk.
func TestCacheOnSmallDisk(t *testing.T) {
	if !testtier.Long() {
		t.Skip("takes a minute: set CHORD_LONG=1")
	}
	fullTier(t)
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=320m"); err != nil {
		t.Skipf("cannot mount a tmpfs: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	})
	d := startSmallServer(t, "--data", filepath.Join(disk, "data"), "--evict", "0=8MiB")
	for range 4 {
		took := flood(t, d, 32<<10, func(int) (string, string) { return randomHex(1000), "v" })
		f := figuresOf(t, []*chordd{d})[d]
		t.Logf("after %v: %.0f tombstones, %.0f MiB free", took, f["chord_store_tombstones"], f["chord_store_free_bytes"]/(1<<20))
	}
}
