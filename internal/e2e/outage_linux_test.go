package e2e

import (
	"context"
	"flag"
	"fmt"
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

var outageTick = flag.Duration("outage.tick", 100*time.Millisecond, "how often each client of TestLongOutage sends a pipeline")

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
		t.Parallel()
		longOutage(t, func(d *chordd) { d.args = append(d.args, "--store", "memory", "--max-memory", "16MiB") })
	})
	t.Run("disk", func(t *testing.T) {
		t.Parallel()
		longOutage(t, func(d *chordd) { d.useDisk("256m") })
	})
}

// useDisk gives the server a file system of the given size, and memtables that are small enough for it.
func (d *chordd) useDisk(size string) {
	disk := d.t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size="+size); err != nil {
		d.t.Skipf("cannot mount a tmpfs, which needs root: %v", err)
	}
	d.t.Cleanup(func() {
		d.kill()
		d.wantRightAnswers() // before the evidence is gone
		if err := syscall.Unmount(disk, syscall.MNT_DETACH); err != nil {
			d.t.Error(err)
		}
	})
	d.data, d.within = filepath.Join(disk, "data"), []string{"env", "GOMEMLIMIT=128MiB"}
}

// forEachMarker sends a command, which contains %d, for enough keys to reach nearly every key range.
func forEachMarker(d *chordd, command, want string) {
	d.t.Helper()
	conn := dialRedis(d.t, d)
	for i := range 200 {
		if got, err := conn.do(fmt.Sprintf(command, i)); got != want || err != nil {
			d.t.Fatalf("%.30s at %s: got %q, %v; want %q", fmt.Sprintf(command, i), d.name, got, err, want)
		}
	}
}

// checkDropReported returns an error unless the doctor reports a dropped replica.
func checkDropReported(d *chordd) error {
	said := chord(d.t, "doctor", "--server", d.listen).stdout
	if !strings.Contains(strings.Join(strings.Fields(said), " "), "need both to stay available") {
		return fmt.Errorf("the doctor says:\n%s", said)
	}
	return nil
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
				time.Sleep(*outageTick - time.Since(began))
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
			t.Logf("%.0f tombstones, %.0f MiB of memory used, %.0f MiB of disk free, %.0f s of CPU",
				f["chord_store_tombstones"], f["chord_store_memory_bytes"]/(1<<20), f["chord_store_free_bytes"]/(1<<20),
				f["process_cpu_seconds_total"])
		}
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
	eventually(t, 2*time.Minute, "dropped", func() error {
		if ctx.Err() != nil {
			t.FailNow()
		}
		return checkDropReported(ring[0])
	})
	ring[2].start("--join", ring[0].listen)
	run(*outageDuration / 4)
	waitRefilled(t, ring) // still under load
	stop()
	clients.Wait()

	// Only a real replica can form a quorum with one other server.
	waitSettled(t, ring...)
	ring[0].kill()
	forEachMarker(ring[2], "EXISTS deleted%d", "0")
	forEachMarker(ring[2], "EXISTS kept%d", "1")
}

func TestDropBesideLastRelease(t *testing.T) { testDropBeside(t, lastRelease) }

func TestDropBesideSecondOfFormat9(t *testing.T) { testDropBeside(t, secondOfFormat9) }

func TestDropBesideFirstOfFormat9(t *testing.T) { testDropBeside(t, firstOfFormat9) }

// Commit ec927ce1 never drops a replica itself.
func TestDropBesideFormat8(t *testing.T) { testDropBeside(t, "ec927ce1") }

// testDropBeside lets a release take part in a drop as the other survivor and as the dead server. No deleted key comes
// back, even if the owner is downgraded before the refill.
func testDropBeside(t *testing.T, commit string) {
	fullTier(t)
	was := chorddOf(t, commit)
	for _, downgrade := range []bool{false, true} {
		t.Run(fmt.Sprint("downgrade=", downgrade), func(t *testing.T) {
			t.Parallel()
			ring := make([]*chordd, 3)
			for i, program := range []string{"", was, was} {
				ring[i] = newChordd(t, fmt.Sprint("server ", i), "--evict", "1=2MiB,allkeys-lru", "--tombstone-grace", "15s")
				ring[i].program = program
				ring[i].enableFrontends()
			}
			ring[0].useDisk("176m")
			startAll(t, []*chordd{ring[1], ring[0], ring[2]}) // a ring that a new server creates refuses old ones
			waitSettled(t, ring...)
			forEachMarker(ring[0], "SET deleted%d v", "OK")
			ring[2].kill()
			forEachMarker(ring[0], "EXISTS deleted%d", "1")
			forEachMarker(ring[0], "DEL deleted%d", "1")

			const sessions = 6000
			conn, client := dialRedis(t, ring[0]), outageClient{perTick: 100, step: func(key string) (commands, replies []string) {
				return []string{"SET " + key[:16] + strings.Repeat("k", 900) + " user EX 1"}, []string{"+OK"}
			}}
			for range sessions / client.perTick {
				if err := client.tick(conn); err != nil {
					t.Fatal(err)
				}
			}
			eventually(t, time.Minute, "purged in the key ranges of the upgraded server", func() error {
				if n := figuresOf(t, ring[1:2])[ring[1]]["chord_store_records"]; n > sessions*4/5 {
					return fmt.Errorf("%.0f records", n)
				}
				return nil
			})
			forEachMarker(ring[0], "SET kept%d v", "OK")
			if downgrade {
				ring[0].kill()
				ring[0].program = was
				ring[0].start("--join", ring[1].listen)
			}
			ring[2].start("--join", ring[1].listen)
			waitReady(t, ring...)
			forEachMarker(ring[2], "EXISTS deleted%d", "0")
			waitRefilled(t, ring)
			waitSettled(t, ring...)
			ring[0].kill()
			forEachMarker(ring[2], "EXISTS deleted%d", "0")
			forEachMarker(ring[2], "EXISTS kept%d", "1")
		})
	}
}

// waitRefilled waits until every key range has all its replicas.
func waitRefilled(t *testing.T, ring []*chordd) {
	t.Helper()
	for _, d := range ring {
		eventually(t, 2*time.Minute, "refilled", func() error {
			_, err := d.get("/readyz?settled")
			return err
		})
	}
}
