package e2e

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// "A server finds corruption when it reads or compacts its data [...]. It discards corrupt records and fetches them
// from the other replicas within seconds." No client reads anything in this test.
func TestCorruptTableIsRepairedWithoutReads(t *testing.T) {
	fullTier(t)
	t.Parallel()
	ring, d := stoppedWithCorruptTable(t, 100_000)
	d.start("--cache-bytes", "1MiB") // with a larger cache, the server would read all records as it starts
	waitReady(t, d)
	// Overwrite the first and last keys, which are far from the corrupt block, until a compaction has become due.
	c, value := dialRedis(t, ring[0]), strings.Repeat("v", 50_000)
	writes := []string{"SELECT 16", "SET key0 " + value, "SET key99999 " + value}
	eventually(t, time.Minute, "found to be corrupt", func() error {
		for range 20 {
			sendPipeline(t, c, writes)()
		}
		if !strings.Contains(d.tail(1<<20), "found a corrupt SSTable") {
			return errors.New("nothing has read the block")
		}
		return nil
	})
	waitRepaired(t, ring, d, 100_000)
	waitForDoctor(t, ring[0], d.listen+" has read corrupt data from its disk")
}

func TestDoctorReportsFailingSalvage(t *testing.T) {
	fullTier(t)
	t.Parallel()
	ring, d := stoppedWithCorruptTable(t, 5000)
	obstacle := filepath.Join(d.data, "records", "salvage.sst") // salvage needs this name for a file
	if err := os.MkdirAll(filepath.Join(obstacle, "not empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	d.start()
	waitForDoctor(t, ring[0], d.listen+" cannot repair the corrupt data on its disk", obstacle)
	if err := os.RemoveAll(obstacle); err != nil {
		t.Fatal(err)
	}
	waitRepaired(t, ring, d, 5000)
	waitForDoctor(t, ring[0], d.listen+" has read corrupt data from its disk")
}

// stoppedWithCorruptTable fills a single-shard database on three servers. It then stops a replica that is not the
// owner, and changes the byte in the middle of that replica's largest table.
func stoppedWithCorruptTable(t *testing.T, keys int) (ring []*chordd, d *chordd) {
	t.Helper()
	ring = bootstrapRing(t, 3)
	waitForSingleShard(t, ring)
	lookup := mustChord(t, "lookup", "key", "--db", "16", "--server", ring[0].listen, "-o", "json")
	var found struct{ Owner struct{ Addr string } }
	if err := json.Unmarshal([]byte(lookup), &found); err != nil {
		t.Fatal(err)
	}
	owner := slices.IndexFunc(ring, func(d *chordd) bool { return d.listen == found.Owner.Addr })
	d = ring[(owner+1)%len(ring)]
	c := dialRedis(t, ring[owner])
	write := func(first, n int) {
		commands := []string{"SELECT 16"}
		for i := range n {
			commands = append(commands, fmt.Sprintf("SET key%d %s", first+i, randomHex(100)))
		}
		if replies := slices.Compact(sendPipeline(t, c, commands)()); !slices.Equal(replies, []string{"+OK"}) {
			t.Fatalf("got the replies %q", replies)
		}
	}
	for first := 0; first < keys; first += 1000 {
		write(first, 1000)
	}
	d.terminate(30 * time.Second)
	d.start() // writes the log to a table
	waitInSync(t, ring...)
	write(0, 1000) // the next start writes an overlapping table, which Pebble will compact
	d.terminate(30 * time.Second)

	tables, err := filepath.Glob(filepath.Join(d.data, "records", "*.sst"))
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	var path string
	var largest []byte
	for _, table := range tables {
		content, err := os.ReadFile(table)
		if err != nil {
			t.Fatal(err)
		}
		if len(content) > len(largest) {
			path, largest = table, content
		}
	}
	largest[len(largest)/2] ^= 0xff
	if err := os.WriteFile(path, largest, 0o600); err != nil {
		t.Fatal(err)
	}
	return ring, d
}

// waitRepaired waits until a server has removed a corrupt block and has as many records as the others.
func waitRepaired(t *testing.T, ring []*chordd, d *chordd, keys int) {
	t.Helper()
	eventually(t, 30*time.Second, "repaired", func() error {
		removed := strings.Contains(d.tail(1<<20), "removed a corrupt block")
		f, err := d.figures()
		if err != nil {
			return err
		}
		reads, lost := f["chord_store_corrupt_reads_total"], f["chord_store_lost_stretches"]
		if !removed || reads == 0 || lost > 0 {
			return fmt.Errorf("block removed: %v, %v corrupt reads, %v lost ranges", removed, reads, lost)
		}
		own, ownErr := recordsOf([]*chordd{d})
		all, err := recordsOf(ring)
		if own < keys || all != own*len(ring) {
			return errors.Join(fmt.Errorf("it has %d of the ring's %d records", own, all), ownErr, err)
		}
		return nil
	})
	t.Logf("a compaction has failed: %v", strings.Contains(d.tail(1<<20), "flush or compaction failed"))
}

func waitForDoctor(t *testing.T, d *chordd, texts ...string) {
	t.Helper()
	eventually(t, 30*time.Second, "reported by chord doctor", func() error {
		out := chord(t, "doctor", "--server", d.listen, "-o", "json")
		for _, text := range texts {
			if !strings.Contains(out.stdout, text) {
				return fmt.Errorf("%q is not in %s%s", text, out.stdout, out.stderr)
			}
		}
		return nil
	})
}

func randomHex(length int) string {
	b := make([]byte, length/2)
	_, _ = rand.Read(b) // never fails
	return hex.EncodeToString(b)
}
