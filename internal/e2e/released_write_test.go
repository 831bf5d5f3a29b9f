package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var archiveCommit = flag.String("archive.commit", "", "the release whose programs TestWriteArchives runs")

// Parts of the data in the archives, from format 9 on. The key and the value exceed the limits of format 8.
var (
	archivedDatabases = []string{"0", "3", "16"}
	archivedPadding   = strings.Repeat("x", 90)
	archivedLongKey   = strings.Repeat("k", 4096)
	archivedLongValue = strings.Repeat("long value ", 100_000)
	archivedChunked   = strings.Repeat("large value ", 100_000)
)

// TestWriteArchives adds a release's data directories, backups and snapshot to testdata. Run it alone, because it uses
// fixed ports and replaces the programs under test. Whether the archives contain journals and heads with logs depends
// on timing, so use an idle machine.
func TestWriteArchives(t *testing.T) {
	if *archiveCommit == "" {
		t.Skip("needs -archive.commit")
	}
	mustRun(t, "go", "-C", sourceOf(t, *archiveCommit), "build", "-buildvcs=false", "-o", binDir, "./cmd/chord", "./cmd/chordd")
	t.Run("ring", func(t *testing.T) {
		dir := writeRingData(t)
		pack(t, "ring", dir, "0", "1", "2")
		pack(t, "backup", dir, "bk")
		pack(t, "snapshot", dir, "ring.snapshot")
	})
	t.Run("peers", func(t *testing.T) { pack(t, "peers", writePeerData(t), "0", "1", "2", "conflicts.jsonl") })
	t.Run("offline", func(t *testing.T) {
		dir, saved := writeOfflineData(t)
		pack(t, "offline", dir, "0", "1", "2", "conflicts.jsonl")
		pack(t, "offline-backup", saved, "bk")
		pack(t, "offline-snapshot", saved, "ring.snapshot")
	})
}

// archivedFormat is the data format that TestWriteArchives expects of the release.
const archivedFormat = 9

// pack adds an archive to testdata, with some files of dir and its want.jsonl.
func pack(t *testing.T, kind, dir string, files ...string) {
	t.Helper()
	archive := fmt.Sprintf("testdata/format%d-%s-%s.tar.gz", archivedFormat, *archiveCommit, kind)
	if _, err := os.Stat(archive); err == nil {
		t.Fatalf("%s exists; delete the release's archives to write them again", archive)
	}
	mustRun(t, append([]string{"tar", "-czf", archive, "--exclude", "ballast", "-C", dir, "want.jsonl"}, files...)...)
}

func mustRun(t *testing.T, command ...string) {
	t.Helper()
	if out, err := exec.Command(command[0], command[1:]...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
}

// writeRingData runs an ordinary ring, and kills it during transactions.
func writeRingData(t *testing.T) (dir string) {
	dir = t.TempDir()
	ring := startRedisRing(t, func(i int, d *chordd) {
		d.listen, d.data = fmt.Sprint("127.0.0.1:", 28300+10*i), filepath.Join(dir, fmt.Sprint(i))
		d.args = append(d.args, "--vnodes", "2")
	})
	waitForFormat(t, ring, archivedFormat)
	writeOlderData(t, ring[0])
	// The ring records the time of this snapshot, so the archived snapshot contains such a record too.
	mustChord(t, ring[0].operate("snapshot", "save", filepath.Join(t.TempDir(), "earlier.snapshot"))...)
	for _, d := range ring {
		restartWith(t, ring, d, "", func() {}) // moves the data from the write-ahead log to tables
	}
	writeRecentData(t, ring[0])

	// A journal exists only during a transaction, so several clients keep each tag busy. They repeat the same writes, so
	// one export describes all archives.
	const script = "redis.call('SET', KEYS[1], 1) redis.call('SET', KEYS[2], 2)"
	var busy sync.WaitGroup
	for i := range 12 {
		d, command := ring[i%len(ring)], fmt.Sprintf("EVAL %q 2 {busy%[2]d}a {busy%[2]d}b", script, i%3)
		mustRedisIn(t, d, "0", command)
		busy.Go(func() {
			for d.running() {
				_, _ = d.redis(command) // fails while the servers are being killed
			}
		})
	}
	mustChord(t, ring[0].operate("snapshot", "save", filepath.Join(dir, "ring.snapshot"))...)
	for _, d := range ring {
		mustChord(t, d.operate("backup", filepath.Join(dir, "bk", strings.ReplaceAll(d.listen, ":", "_")))...)
	}
	for _, d := range ring {
		d.kill()
	}
	busy.Wait()

	// An export removes the logs from the heads, so it runs last, on copies of the directories.
	for _, d := range ring {
		d.data = copyData(t, d)
		d.start()
	}
	waitRecovered(t, ring)
	mustChord(t, ring[0].operate("export", filepath.Join(dir, "want.jsonl"))...)
	return dir
}

func mustRedisIn(t *testing.T, d *chordd, db string, commands ...string) {
	t.Helper()
	for _, command := range commands {
		if _, err := d.redis("SELECT "+db, command); err != nil {
			t.Fatalf("database %s: %.40s: %v", db, command, err)
		}
	}
}

// writeOlderData writes every type of value to every kind of database.
func writeOlderData(t *testing.T, d *chordd) {
	t.Helper()
	for _, db := range archivedDatabases {
		mustRedisIn(t, d, db,
			"SET string database-"+db, `SET empty ""`, `SET "binary\x00\xff" "\xfe\x00"`, "SET "+archivedLongKey+" long",
			"INCRBY counter 2", "SETBIT bits 100 1", "PFADD visitors a b c", "SET deleted x",
			"SET expiring x EXAT 4102444800", "SET expired x PX 1",
			"HSET small:hash a 1 b 2", "RPUSH small:list a b", "SADD small:set a b", "ZADD small:zset 1.5 a -inf b",
			"XADD small:stream 1-1 a b", "XADD small:stream 2-1 c d", "XDEL small:stream 2-1",
			`EVAL "for i = 0, 799 do `+
				`local s = string.format('%03d', i) .. ARGV[1] `+
				`redis.call('HSET', '{paged}hash', 'field-' .. i, s) `+
				`redis.call('RPUSH', '{paged}list', s) `+
				`redis.call('SADD', '{paged}set', s) `+
				`redis.call('ZADD', '{paged}zset', i, s) `+
				`redis.call('XADD', '{paged}stream', (i + 1) .. '-0', 'n', s) `+
				`end" 5 {paged}hash {paged}list {paged}set {paged}zset {paged}stream `+archivedPadding,
			"EXPIREAT {paged}hash 4102444800",
			"XGROUP CREATE {paged}stream workers 0", "XREADGROUP GROUP workers first COUNT 3 STREAMS {paged}stream >",
		)
	}
	mustRedisIn(t, d, "0", "CONFIG SET notify-keyspace-events Eg")
	// This list is only just large enough to be stored in pages.
	mustRedisIn(t, d, "0", "RPUSH medium:list"+strings.Repeat(" "+archivedPadding, 150))
	client := d.redisClient(t)
	for _, command := range [][]any{{"SET", "long:value", archivedLongValue}, {"HSET", "long:element", "field", archivedLongValue}} {
		if err := client.Do(t.Context(), command...).Err(); err != nil {
			t.Fatal(err)
		}
	}
	file := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(file, []byte(archivedChunked), 0o600); err != nil {
		t.Fatal(err)
	}
	mustChord(t, d.operate("put", "--chunked", "large", file)...)
	conn, err := dialLines(d.memcached)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if got, err := conn.ask("set flagged 42 0 1\r\nx"); err != nil || got != "STORED" {
		t.Fatalf("memcached set = %q, %v; want STORED", got, err)
	}
}

// writeRecentData leaves tombstones, saved replies, and changes in the logs of the paged collections' heads. Only a
// busy collection has a log, and the owner removes it after a second or two without writes.
func writeRecentData(t *testing.T, d *chordd) {
	t.Helper()
	for _, db := range archivedDatabases {
		mustRedisIn(t, d, db, "DEL deleted", "XADD {paged}stream 801-0 n logged",
			`EVAL "redis.call('SET', KEYS[1], 'x') return string.rep('r', 100000)" 1 replied`)
	}
	for i := range 2 {
		for _, db := range archivedDatabases {
			mustRedisIn(t, d, db,
				fmt.Sprint("HSET {paged}hash logged ", i), "HDEL {paged}hash logged",
				"RPUSH {paged}list temporary", "RPOP {paged}list",
				"SADD {paged}set temporary", "SREM {paged}set temporary",
				"ZADD {paged}zset 0 temporary", "ZREM {paged}zset temporary",
			)
		}
	}
	for _, db := range archivedDatabases {
		mustRedisIn(t, d, db, "HSET {paged}hash logged last", "HDEL {paged}hash field-7", "RPUSH {paged}list logged",
			"SADD {paged}set logged", "ZADD {paged}zset 800 logged")
	}
}
