package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestRepairsWithLastRelease(t *testing.T) { testRepairsWith(t, lastRelease, 9) }

func TestRepairsWithSecondOfFormat9(t *testing.T) { testRepairsWith(t, secondOfFormat9, 9) }

func TestRepairsWithFirstOfFormat9(t *testing.T) { testRepairsWith(t, firstOfFormat9, 9) }

func TestRepairsWithFormat8(t *testing.T) { testRepairsWith(t, "ec927ce1", 8) }

// testRepairsWith takes a ring from a release with the given data format to this build and back, under load. On the
// way, servers of each build catch up and refill a server of the other build. Neither build may trust a hash tree or
// key counts that the other has outdated, or take the other's data for corruption.
func testRepairsWith(t *testing.T, commit string, format int) {
	fullTier(t)
	was, current := chorddOf(t, commit), filepath.Join(binDir, "chordd")
	ring := startRedisRing(t, func(_ int, d *chordd) { d.program = was })
	waitForFormat(t, ring, format)
	keys := &knownKeys{values: make(map[string]string)}
	keys.change(t, ring[0], 6000)
	work := startWorkload(t, 1, ring, nil)

	// Each restart misses writes, and is preceded by the stopped build's comparison of its hash tree with its records.
	restart := func(i int, program string, stopped func(*chordd)) {
		t.Helper()
		d := ring[i]
		if d.running() {
			if code := d.terminate(20 * time.Second); code != 0 {
				t.Fatalf("%s: exit code %d after SIGTERM, want 0", d.name, code)
			}
		}
		if out, err := exec.Command(d.program, "inspect", d.data).CombinedOutput(); err != nil {
			t.Fatalf("inspect %s: %v\n%s", d.name, err, out)
		}
		stopped(d)
		keys.change(t, ring[(i+1)%len(ring)], 300)
		d.program = program
		d.start()
		waitRecovered(t, ring)
		keys.check(t, d)
	}
	keepDisk := func(*chordd) {}
	loseDisk := func(d *chordd) { d.data = t.TempDir() }

	ring[0].kill() // leaves a journal for the other build
	restart(0, current, keepDisk)
	restart(0, current, loseDisk)
	restart(1, current, keepDisk)
	restart(2, was, keepDisk)
	restart(2, was, loseDisk)

	// While the ring keeps its format, a server can also return without a conversion, even with ingested tables.
	restart(1, current, loseDisk)
	ring[1].kill()
	restart(1, was, keepDisk)
	restart(1, current, keepDisk)

	restart(2, current, keepDisk)
	waitForFormat(t, ring, 9)
	commands := [][2]string{{was, "inspect"}}
	if format < 9 {
		mustChord(t, ring[0].operate("data-format", fmt.Sprint(format))...)
		commands = [][2]string{{current, "downgrade"}, {was, "inspect"}}
	}
	for i := range ring {
		restart(i, was, func(d *chordd) {
			for _, command := range commands {
				if out, err := exec.Command(command[0], command[1], d.data).CombinedOutput(); err != nil {
					t.Fatalf("%s %s: %v\n%s", command[1], d.name, err, out)
				}
			}
		})
	}
	work.end(t)
	for _, d := range ring {
		for line := range strings.Lines(d.printed()) {
			if strings.Contains(line, "corrupt") || strings.Contains(line, "did not match") {
				t.Errorf("%s: %s", d.name, line)
			}
		}
	}
}

// knownKeys is the contents of database 5. Half of the keys share a hash tag, whose key range is large enough for a
// bulk copy.
type knownKeys struct {
	values map[string]string // empty for a deleted key
	writes int
}

// change creates, overwrites or deletes n keys.
func (k *knownKeys) change(t *testing.T, d *chordd, n int) {
	t.Helper()
	var commands [][]any
	for range n {
		k.writes++
		i := k.writes % 6500
		key := fmt.Sprint([]string{"key", "{tag}"}[i%2], i)
		if k.writes%7 == 0 {
			k.values[key] = ""
			commands = append(commands, []any{"DEL", key})
		} else {
			k.values[key] = fmt.Sprintf("%2000d", k.writes)
			commands = append(commands, []any{"SET", key, k.values[key]})
		}
	}
	k.run(t, d, commands)
}

// check reads all keys and their number through a server.
func (k *knownKeys) check(t *testing.T, d *chordd) {
	t.Helper()
	var commands [][]any
	var want []string
	size := 0
	for key, value := range k.values {
		commands, want = append(commands, []any{"GETRANGE", key, -8, -1}), append(want, value[max(0, len(value)-8):])
		size += min(len(value), 1)
	}
	commands, want = append(commands, []any{"DBSIZE"}), append(want, fmt.Sprint(size))
	for i, reply := range k.run(t, d, commands) {
		if got := fmt.Sprint(reply.(*redis.Cmd).Val()); got != want[i] {
			t.Fatalf("%v at %s = %q, want %q", commands[i], d.name, got, want[i])
		}
	}
}

// run sends idempotent commands in a pipeline, and retries them during a failover.
func (k *knownKeys) run(t *testing.T, d *chordd, commands [][]any) (replies []redis.Cmder) {
	t.Helper()
	client := d.redisClient(t)
	defer client.Close()
	eventually(t, time.Minute, d.name+" answers", func() (err error) {
		pipeline := client.Pipeline()
		pipeline.Do(t.Context(), "SELECT", 5)
		for _, command := range commands {
			pipeline.Do(t.Context(), command...)
		}
		replies, err = pipeline.Exec(t.Context())
		return err
	})
	return replies[1:]
}
