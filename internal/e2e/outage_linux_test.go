package e2e

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

var outageDuration = flag.Duration("outage.duration", 80*time.Second, "how long the clients of TestLongOutage run; one server is down for the middle half")

// outageClient is one application of TestLongOutage. Its commands have long keys, which make large tombstones.
type outageClient struct {
	name     string
	database int
	perTick  int
	step     func(key string) (commands, replies []string)
}

const outageTick = 100 * time.Millisecond

var outageClients = []outageClient{
	{"queue", 0, 2, func(key string) (commands, replies []string) {
		job := "{jobs}" + key
		return []string{"HSET " + job + " state new", "LPUSH {jobs} " + key, "RPOP {jobs}", "DEL " + job}, []string{":1", ":1", key, ":1"}
	}},
	{"sessions", 0, 4, func(key string) (commands, replies []string) {
		return []string{"SET " + key + " user EX 2"}, []string{"+OK"}
	}},
	{"cache", 1, 80, func(key string) (commands, replies []string) {
		return []string{"SET " + key + " page"}, []string{"+OK"}
	}},
}

// tick sends one pipeline, and returns the first unexpected reply as an error. It retries nothing.
func (c outageClient) tick(conn *redisConn) (failure error) {
	commands, replies := []string{fmt.Sprint("SELECT ", c.database)}, []string{"+OK"}
	for range c.perTick {
		more, want := c.step(randomHex(900))
		commands, replies = append(commands, more...), append(replies, want...)
	}
	_ = conn.SetDeadline(time.Now().Add(longRespTimeout)) // fails only on a closed connection
	if _, err := fmt.Fprint(conn, strings.Join(commands, "\r\n"), "\r\n"); err != nil {
		return err
	}
	for i, want := range replies {
		got, err := conn.line()
		if strings.HasPrefix(got, "$") && got != "$-1" {
			got, err = conn.line()
		}
		if err != nil {
			return err
		}
		if got != want && failure == nil {
			failure = fmt.Errorf("%.16s: got %.300q, want %.16q", commands[i], got, want)
		}
	}
	return failure
}

// A queue, expiring sessions and a cache keep working while one of three servers is down, although their tombstones do
// not fit in the stores. Afterward the ring has all replicas again, and no deleted key is back.
func TestLongOutage(t *testing.T) {
	fullTier(t)
	t.Run("memory", func(t *testing.T) {
		longOutage(t, func(d *chordd) { d.args = append(d.args, "--store", "memory", "--max-memory", "16MiB") })
	})
	t.Run("disk", func(t *testing.T) {
		if os.Geteuid() != 0 {
			t.Skip("mounting a file system needs root")
		}
		longOutage(t, func(d *chordd) {
			disk := t.TempDir()
			if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=512m"); err != nil {
				t.Skipf("cannot mount a tmpfs: %v", err)
			}
			t.Cleanup(func() {
				if err := syscall.Unmount(disk, syscall.MNT_DETACH); err != nil {
					t.Error(err)
				}
			})
			d.data, d.within = filepath.Join(disk, "data"), []string{"env", "GOMEMLIMIT=128MiB"} // for small memtables
		})
	})
}

func longOutage(t *testing.T, limit func(*chordd)) {
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("server ", i), "--evict", "1=2MiB,allkeys-lru", "--tombstone-grace", "15s")
		ring[i].enableFrontends()
		limit(ring[i])
	}
	startAll(t, ring)
	waitSettled(t, ring...)
	forEachMarker := func(d *chordd, command, want string) {
		t.Helper()
		conn := dialRedis(t, d)
		for i := range 200 { // enough for every key range
			if got, err := conn.do(fmt.Sprintf(command, i)); got != want || err != nil {
				t.Fatalf("%s at %s: got %q, %v; want %q", fmt.Sprintf(command, i), d.name, got, err, want)
			}
		}
	}
	forEachMarker(ring[0], "SET deleted%d v", "OK")

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	var failovers atomic.Int32 // odd while one is in progress
	for i, c := range outageClients {
		conn := dialRedis(t, ring[i%2])
		clients.Go(func() {
			ticks, slowest := 0, time.Duration(0)
			for ; ctx.Err() == nil; ticks++ {
				began, before := time.Now(), failovers.Load()
				err := c.tick(conn)
				if excused := before%2 == 1 || failovers.Load() != before; err != nil && !excused {
					t.Errorf("%s, at %s: %v", c.name, began.Format(time.TimeOnly), err)
					stop()
				}
				slowest = max(slowest, time.Since(began))
				time.Sleep(outageTick - time.Since(began))
			}
			t.Logf("%s: %d keys; the slowest pipeline took %v", c.name, ticks*c.perTick, slowest)
		})
	}
	run := func(d time.Duration) {
		const samples = 8
		for range samples {
			select {
			case <-ctx.Done():
				t.FailNow()
			case <-time.After(d / samples):
			}
			f := figuresOf(t, ring[:1])[ring[0]]
			t.Logf("%.0f tombstones, %.0f MiB of memory used, %.0f MiB of disk free",
				f["chord_store_tombstones"], f["chord_store_memory_bytes"]/(1<<20), f["chord_store_free_bytes"]/(1<<20))
		}
	}
	doctorSays := func(want string) {
		t.Helper()
		eventually(t, 2*time.Minute, "the doctor says: "+want, func() error {
			said := chord(t, "doctor", "--server", ring[0].listen).stdout
			if !strings.Contains(strings.Join(strings.Fields(said), " "), want) && ctx.Err() == nil {
				return fmt.Errorf("it says:\n%s", said)
			}
			return nil
		})
	}

	run(*outageDuration / 4)
	failovers.Add(1)
	ring[2].kill()
	forEachMarker(ring[0], "EXISTS deleted%d", "1")
	forEachMarker(ring[1], "EXISTS deleted%d", "1")
	failovers.Add(1)
	forEachMarker(ring[0], "DEL deleted%d", "1")
	forEachMarker(ring[0], "SET kept%d v", "OK")
	run(*outageDuration / 2)
	doctorSays("need both to stay available")
	ring[2].start("--join", ring[0].listen)
	run(*outageDuration / 4)
	for _, d := range ring {
		eventually(t, 2*time.Minute, "all replicas are back, under load", func() error {
			_, err := d.get("/readyz?settled")
			return err
		})
	}
	stop()
	clients.Wait()

	// Only a real replica can form a quorum with one other server.
	waitSettled(t, ring...)
	ring[0].kill()
	forEachMarker(ring[2], "EXISTS deleted%d", "0")
	forEachMarker(ring[2], "EXISTS kept%d", "1")
}
