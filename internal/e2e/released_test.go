package e2e

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// The archives in testdata contain data directories, backups or a snapshot that a release wrote, and that release's
// export of the same data (want.jsonl). Their servers listened on 127.0.0.1:28300, :28310 and :28320.
//
//	format4*.tar.gz             commit 133ab21
//	format6-ring.tar.gz         commit 8c8b22b
//	format6-collections.tar.gz  commit a0ab3395
//	format6-backup.tar.gz       commit a0ab3395
//	format7-ring.tar.gz         commit 2c016d55
//	format7-backup.tar.gz       commit 2c016d55
//	format8-ring.tar.gz         commit ec927ce1
//	format8-backup.tar.gz       commit ec927ce1
//	format9-KIND.tar.gz         commit 271a8bd2
//	format9-COMMIT-KIND.tar.gz  that commit
//
// TestWriteArchives creates them. It omits the file records/ballast, which is large and which a server creates again.

func unpack(t *testing.T, archive string) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if out, err := exec.Command("tar", "-xzf", filepath.Join("testdata", archive), "-C", dir).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v\n%s", err, out)
	}
	return dir
}

// checkReleased compares what a ring has with what the first release exported.
func checkReleased(t *testing.T, dir string, server *chordd) {
	t.Helper()
	now := filepath.Join(t.TempDir(), "now.jsonl")
	mustChord(t, "export", now, "--server", server.listen)
	want, err := os.ReadFile(filepath.Join(dir, "want.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(now)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := sortedLines(got), sortedLines(want); !slices.Equal(got, want) { // another ring begins elsewhere
		t.Errorf("got %d keys, want %d\nunexpected: %.200q\nmissing: %.200q", len(got), len(want), linesNotIn(got, want), linesNotIn(want, got))
	}
	if got := mustChord(t, "incr", "counter", "--server", server.listen); got != "3\n" {
		t.Errorf("the counter goes on at %q, want 3", got)
	}
}

func linesNotIn(lines, other []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(other, line) })
}

func sortedLines(text []byte) []string { return slices.Sorted(strings.Lines(string(text))) }

// TestReleasedDataOpens: what the first release has stored, killed in the middle, is there whole: values, counters and
// appended ones, keys that expire, what was deleted, the blocks of a large value.
func TestReleasedDataOpens(t *testing.T) {
	quickTier(t)
	t.Parallel() // most of the time is waiting
	dir := unpack(t, "format4.tar.gz")
	d := newChordd(t, "released", "--vnodes", "2", "--gossip", "off", "--replicas", "1", "--write-quorum", "1", "--read-quorum", "1")
	d.data = filepath.Join(dir, "data")
	if out, err := exec.Command(filepath.Join(binDir, "chordd"), "inspect", d.data).CombinedOutput(); err != nil {
		t.Errorf("inspect: %v\n%s", err, out)
	}
	d.start()
	waitReady(t, d)
	checkReleased(t, dir, d)
}

// TestReleasedRing: the three processes of a ring by the first release, one of which lacks the last writes, found it
// anew when all are there, and not before. Until then their directories are as they were, and each says whom it misses.
// One that is killed on the way, and started again, is no obstacle.
func TestReleasedRing(t *testing.T) {
	fullTier(t)
	t.Parallel() // most of the time is waiting
	dir := unpack(t, "format4-ring.tar.gz")
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("process ", i), "--vnodes", "2")
		ring[i].data = filepath.Join(dir, fmt.Sprint(i))
	}
	for _, d := range ring {
		moveTo(t, d.data, ring)
	}
	ring[1].start()
	ring[2].start()
	for _, d := range ring[1:] {
		eventually(t, 20*time.Second, d.name+" misses the first", func() error {
			if !strings.Contains(d.printed(), ring[0].listen) {
				return fmt.Errorf("it does not say so")
			}
			return nil
		})
		if raw, err := os.ReadFile(filepath.Join(d.data, "chord.json")); err != nil || !bytes.Contains(raw, []byte(`"format": 4,`)) || d.ready() == nil {
			t.Errorf("%s has not waited: %v\n%s", d.name, err, raw)
		}
	}
	ring[0].start()
	time.Sleep(time.Duration(testSeed(t) % uint64(2*time.Second)))
	ring[1].kill()
	ring[1].start()
	waitReady(t, ring...)
	waitSettled(t, ring...)
	checkReleased(t, dir, ring[1])
}

// startArchivedRing starts the three servers whose data directories are in dir, at new addresses.
func startArchivedRing(t *testing.T, dir string) []*chordd {
	t.Helper()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("server ", i), "--vnodes", "2")
		ring[i].data = filepath.Join(dir, fmt.Sprint(i))
		ring[i].enableFrontends()
	}
	for _, d := range ring {
		moveTo(t, d.data, ring)
		d.start()
	}
	waitReady(t, ring...)
	waitSettled(t, ring...)
	return ring
}

// TestFormat6Ring checks that the data directories of commit 8c8b22b form their ring again, with all of its data.
func TestFormat6Ring(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format6-ring.tar.gz")
	checkReleased(t, dir, startArchivedRing(t, dir)[1])
}

// TestReleasedCollections opens the data directories of commit a0ab3395, whose servers were killed. They contain a
// small and a paged collection of each type. The paged ones must be complete and accept changes.
func TestReleasedCollections(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format6-collections.tar.gz")
	ring := startArchivedRing(t, dir)
	checkReleased(t, dir, ring[1])

	// Each paged collection was filled with elements 0 to 3999, and then lost elements 1000 to 1499.
	for i, c := range [][2]string{
		{"HLEN paged:hash", ":3500"},
		{"HGET paged:hash field-2500", "value-2500"},
		{"HEXISTS paged:hash field-1200", ":0"},
		{"HSET paged:hash field-1200 again", ":1"},
		{"HLEN paged:hash", ":3501"},
		{"LINDEX paged:list 1000", "element-1500"},
		{"LPOP paged:list", "element-0000"},
		{"RPUSH paged:list last", ":3500"},
		{"SISMEMBER paged:set member-3999", ":1"},
		{"SREM paged:set member-0007 member-1200", ":1"},
		{"SCARD paged:set", ":3499"},
		{"ZRANK paged:zset member-2000", ":1500"},
		{"ZREMRANGEBYSCORE paged:zset 0 2999", ":2500"},
		{"ZSCORE paged:zset member-3000", "3000"},
		{"HGET {order}:items book", "2"},
		{"EXPIRETIME expiring", ":4102444800"},
		{"EXISTS deleted", ":0"},
	} {
		if got, err := ring[i%len(ring)].redis(c[0]); err != nil || got != c[1] {
			t.Errorf("%s = %q, %v; want %q", c[0], got, err, c[1])
		}
	}
	if got, err := ring[0].redis("SELECT 3", "GET elsewhere"); err != nil || got != "database-3" {
		t.Errorf("GET in database 3 = %q, %v; want database-3", got, err)
	}
}

// TestFormat7Ring opens the data directories of commit 2c016d55, whose servers were killed. They contain every type of
// value, including streams with consumer groups, and a single-shard database. All of it must be complete and accept
// changes.
func TestFormat7Ring(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format7-ring.tar.gz")
	ring := startArchivedRing(t, dir)
	checkReleased(t, dir, ring[1])
	waitForSingleShard(t, ring)

	// Each paged collection has 800 elements. The paged stream was trimmed to 700, and its group has 3 pending entries.
	padding := strings.Repeat("x", 90)
	for i, c := range [][3]string{
		{"0", "HGET paged:hash field-500", "value-500" + padding},
		{"0", "HDEL paged:hash field-500 field-900", ":1"},
		{"0", "LPOP paged:list", "element-000" + padding},
		{"0", "SREM paged:set member-799" + padding, ":1"},
		{"0", "ZREMRANGEBYSCORE paged:zset 100 399", ":300"},
		{"0", "RPUSH {old}renamed last", ":801"},
		{"0", "LINDEX odd{}list 400", "element-400" + padding},
		{"0", "XADD paged:stream 800-* n 801", "800-1"},
		{"0", "XLEN paged:stream", ":701"},
		{"0", "XACK paged:stream workers 500-0 501-0 502-0 503-0 504-0", ":3"},
		{"0", "XACK small:stream workers 1-1 2-1 3-1", ":1"},
		{"0", "XADD small:stream 4-* n 5", "4-2"}, // the stream remembers its deleted last entry
		{"0", "BITPOS bits 1", ":100"},
		{"0", "EXPIRETIME expiring", ":4102444800"},
		{"0", "EXISTS deleted", ":0"},
		{"3", "GET elsewhere", "database-3"},
		{"16", `EVAL "return redis.call('INCR', 'first') + redis.call('HGET', 'second', 'field')" 0`, ":4"},
		{"16", "LMOVE jobs:list active RIGHT LEFT", "element-799" + padding},
		{"16", "XLEN events", ":1"},
	} {
		if got, err := ring[i%len(ring)].redis("SELECT "+c[0], c[1]); err != nil || got != c[2] {
			t.Errorf("database %s: %s = %q, %v; want %q", c[0], c[1], got, err, c[2])
		}
	}
	if got := mustChord(t, "get", "large", "--server", ring[2].listen); got != strings.Repeat("large value ", 120_000) {
		t.Errorf("the chunked value has %d bytes and begins with %.40q", len(got), got)
	}
}

// TestFormat8Ring opens the data directories of commit ec927ce1, whose servers were killed during transactions. They
// contain journals, and paged collections whose latest changes are still in the logs of their heads.
func TestFormat8Ring(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format8-ring.tar.gz")
	ring := startArchivedRing(t, dir)
	checkReleased(t, dir, ring[1])
	waitForFormat(t, ring, 9)

	// Each paged collection got 800 elements, and the element "logged" just before the kill.
	for _, db := range []string{"0", "16"} {
		for i, c := range [][2]string{
			{"HGET paged:hash logged", "last"},
			{"HDEL paged:hash field-500 field-900", ":1"},
			{"RPOP paged:list", "logged"},
			{"LLEN paged:list", ":800"},
			{"SREM paged:set logged", ":1"},
			{"ZRANK paged:zset logged", ":800"},
			{"XADD paged:stream 801-* n next", "801-1"},
			{"XACK paged:stream workers 1-0 2-0 3-0 4-0", ":3"},
			{"PFCOUNT visitors", ":3"},
			{"INCR {busy0}a", ":2"},
			{"EXPIRETIME expiring", ":4102444800"},
			{"EXISTS deleted", ":0"},
		} {
			if got, err := ring[i%len(ring)].redis("SELECT "+db, c[0]); err != nil || got != c[1] {
				t.Errorf("database %s: %s = %q, %v; want %q", db, c[0], got, err, c[1])
			}
		}
	}
}

// waitForSingleShard waits until every server knows that its peers support single-shard databases and streams.
func waitForSingleShard(t *testing.T, ring []*chordd) {
	t.Helper()
	for _, d := range ring {
		eventually(t, time.Minute, d.name+" offers single-shard databases", func() error {
			_, err := d.redis("SELECT 16")
			return err
		})
	}
}

// TestReleasedBackup: what the first release has backed up, of all processes of a ring, becomes a ring again, and what
// it has exported is imported.
func TestReleasedBackup(t *testing.T) {
	fullTier(t)
	t.Parallel() // most of the time is waiting
	dir := unpack(t, "format4-backup.tar.gz")
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("process ", i), "--vnodes", "2")
	}
	for i, d := range ring {
		from := filepath.Join(dir, "bk", fmt.Sprintf("127.0.0.1_%d", 28300+10*i))
		if out, err := exec.Command(filepath.Join(binDir, "chordd"), "restore", from, d.data).CombinedOutput(); err != nil {
			t.Fatalf("restore: %v\n%s", err, out)
		}
		moveTo(t, d.data, ring)
		d.start()
	}
	alone := newChordd(t, "another ring", "--vnodes", "2")
	alone.start()
	waitReady(t, append(ring, alone)...)
	mustChord(t, "import", filepath.Join(dir, "want.jsonl"), "--server", alone.listen, "--no-progress")
	checkReleased(t, dir, alone)
	waitSettled(t, ring...)
	checkReleased(t, dir, ring[1])
}

// TestBackupsWithCollections restores the backups that commits a0ab3395, 2c016d55 and ec927ce1 took of rings with
// paged collections.
func TestBackupsWithCollections(t *testing.T) {
	fullTier(t)
	t.Parallel()
	for _, archive := range []string{"format6-backup.tar.gz", "format7-backup.tar.gz", "format8-backup.tar.gz"} {
		t.Run(archive, func(t *testing.T) {
			t.Parallel()
			dir := unpack(t, archive)
			ring := restoreArchivedRing(t, dir)
			waitForFormat(t, ring, 9)
			checkReleased(t, dir, ring[1])
		})
	}
}

// restoreArchivedRing starts three new servers from the backups in dir.
func restoreArchivedRing(t *testing.T, dir string) []*chordd {
	t.Helper()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("server ", i), "--vnodes", "2")
		ring[i].enableFrontends()
		mustRestore(t, filepath.Join(dir, "bk", fmt.Sprintf("127.0.0.1_%d", 28300+10*i)), ring[i])
	}
	for i, d := range ring {
		d.start("--join", ring[(i+1)%len(ring)].listen)
	}
	waitReady(t, ring...)
	waitSettled(t, ring...)
	return ring
}

var checksum = regexp.MustCompile(`"checksum": "[0-9a-f]*"`)

// moveTo replaces the addresses that a data directory remembers by those of the processes of a test.
func moveTo(t *testing.T, data string, ring []*chordd) {
	t.Helper()
	name := filepath.Join(data, "chord.json")
	raw, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for i, d := range ring {
		raw = bytes.ReplaceAll(raw, fmt.Appendf(nil, `"127.0.0.1:%d"`, 28300+10*i), fmt.Appendf(nil, `%q`, d.listen))
	}
	raw = checksum.ReplaceAll(raw, []byte(`"checksum": ""`))
	sum := crc32.Checksum(raw, crc32.MakeTable(crc32.Castagnoli))
	raw = checksum.ReplaceAll(raw, fmt.Appendf(nil, `"checksum": "%08x"`, sum))
	if err := os.WriteFile(name, raw, 0o600); err != nil {
		t.Fatal(err)
	}
}
