package e2e

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// TestFormat9Ring opens the data directories of commit 271a8bd2, whose servers were killed during transactions.
func TestFormat9Ring(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format9-ring.tar.gz")
	checkFormat9Data(t, dir, startArchivedRing(t, dir))
}

// TestFormat9Backup restores the backups that commit 271a8bd2 took of the same ring.
func TestFormat9Backup(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format9-backup.tar.gz")
	checkFormat9Data(t, dir, restoreArchivedRing(t, dir))
}

// TestFormat9Snapshot restores the snapshot that commit 271a8bd2 saved of the same ring into a single server.
func TestFormat9Snapshot(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format9-snapshot.tar.gz")
	checkFormat9Data(t, dir, restoreArchivedSnapshot(t, dir))
}

// TestFormat9SecondRelease opens the data directories, backups and snapshot of commit b9519aa5. That release stores
// smaller collections in pages, and records the time of the last snapshot.
func TestFormat9SecondRelease(t *testing.T) { testArchivesOf(t, secondOfFormat9) }

// TestFormat9ThirdRelease does the same for commit 633a7a39, whose directories also record how much of the log is synced.
func TestFormat9ThirdRelease(t *testing.T) { testArchivesOf(t, "633a7a39") }

func testArchivesOf(t *testing.T, commit string) {
	fullTier(t)
	t.Parallel()
	for kind, open := range map[string]func(*testing.T, string) []*chordd{
		"ring": startArchivedRing, "backup": restoreArchivedRing, "snapshot": restoreArchivedSnapshot,
	} {
		t.Run(kind, func(t *testing.T) {
			dir := unpack(t, "format9-"+commit+"-"+kind+".tar.gz")
			ring := open(t, dir)
			checkFormat9Data(t, dir, ring)
			if got, err := ring[0].redis("RPUSH medium:list last"); err != nil || got != ":151" {
				t.Errorf("RPUSH = %q, %v; want 151", got, err)
			}
			// A restored ring has a new cluster ID, so the record does not apply to it.
			eventually(t, time.Minute, "reporting the last snapshot", func() error {
				got, want := figuresOf(t, ring)[ring[0]]["chord_last_snapshot_timestamp_seconds"], kind == "ring"
				if (got > 0) != want {
					return fmt.Errorf("got %v, want a time: %v", got, want)
				}
				return nil
			})
		})
	}
}

// restoreArchivedSnapshot restores the snapshot in dir into a ring of one server.
func restoreArchivedSnapshot(t *testing.T, dir string) []*chordd {
	t.Helper()
	file := filepath.Join(dir, "ring.snapshot")
	mustChord(t, "snapshot", "verify", file)
	d := newChordd(t, "server", "--vnodes", "2")
	d.enableFrontends()
	d.start()
	waitReady(t, d)
	mustChord(t, d.operate("snapshot", "restore", file)...)
	waitReady(t, d)
	return []*chordd{d}
}

// checkFormat9Data checks that a ring has exactly the data that TestWriteArchives wrote, and that it accepts changes.
func checkFormat9Data(t *testing.T, dir string, ring []*chordd) {
	t.Helper()
	waitForFormat(t, ring, 9)
	waitForSingleShard(t, ring)
	checkReleased(t, dir, ring[0])

	// An export reads sequentially, whereas these commands also depend on the keys' positions and on indexes.
	for _, db := range archivedDatabases {
		for i, c := range [][2]string{
			{"GET string", "database-" + db},
			{`GET "binary\x00\xff"`, "\xfe\x00"},
			{"APPEND " + archivedLongKey + " er", ":6"},
			{"BITPOS bits 1", ":100"},
			{"PFCOUNT visitors", ":3"},
			{"EXISTS deleted expired", ":0"},
			{"EXPIRETIME expiring", ":4102444800"},
			{"HINCRBY small:hash b 1", ":3"},
			{"LPOP small:list", "a"},
			{"SADD small:set b c", ":1"},
			{"ZINCRBY small:zset 1 a", "2.5"},
			{"XADD small:stream 2-* e f", "2-2"}, // the stream remembers its deleted last entry
			{"EXPIRETIME {paged}hash", ":4102444800"},
			{"HGET {paged}hash logged", "last"},
			{"HDEL {paged}hash field-7 field-500", ":1"},
			{"HLEN {paged}hash", ":799"},
			{"LINDEX {paged}list 400", "400" + archivedPadding},
			{"RPOP {paged}list", "logged"},
			{"SREM {paged}set logged 799" + archivedPadding, ":2"},
			{"ZREMRANGEBYSCORE {paged}zset 100 399", ":300"},
			{"ZRANK {paged}zset logged", ":500"},
			{"XADD {paged}stream 801-* n next", "801-1"},
			{"XACK {paged}stream workers 1-0 2-0 3-0 4-0", ":3"},
		} {
			if got, err := ring[i%len(ring)].redis("SELECT "+db, c[0]); err != nil || got != c[1] {
				t.Errorf("database %s: %.50s = %q, %v; want %q", db, c[0], got, err, c[1])
			}
		}
	}
	d := ring[len(ring)-1]
	for _, c := range [][3]string{
		{"0", "GET long:value", archivedLongValue},
		{"0", "HGET long:element field", archivedLongValue},
		{"0", "INCR {busy0}a", ":2"},
		{"3", "DBSIZE", ":19"},
		{"16", "DBSIZE", ":19"},
		{"16", `EVAL "return redis.call('INCR', 'counter') + redis.call('HGET', 'small:hash', 'a')" 0`, ":4"},
	} {
		if got, err := d.redis("SELECT "+c[0], c[1]); err != nil || got != c[2] {
			t.Errorf("database %s: %s = %.40q (%d bytes), %v; want %.40q", c[0], c[1], got, len(got), err, c[2])
		}
	}
	if got := mustChord(t, d.operate("get", "large")...); got != archivedChunked {
		t.Errorf("the chunked value has %d bytes and begins with %.40q", len(got), got)
	}
	eventually(t, 10*time.Second, "using the stored setting", func() error {
		got, err := d.redisList("CONFIG GET notify-keyspace-events")
		if err != nil || !slices.Contains(got, "gE") {
			return fmt.Errorf("got %q, %v; want gE", got, err)
		}
		return nil
	})
}
