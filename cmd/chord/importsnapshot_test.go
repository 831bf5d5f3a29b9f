package main

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/stream"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// currentWorld has a ring that supports every feature.
func currentWorld(t *testing.T) *world {
	w := newBulkWorld(t)
	w.ring.hello.Placement = ring.BySlot
	return w
}

// realSnapshot returns a snapshot whose contents are described by internal/redis/rdb/testdata/commands.txt.
func realSnapshot(t *testing.T, server string) []byte {
	t.Helper()
	file, err := os.ReadFile(filepath.Join("..", "..", "internal", "redis", "rdb", "testdata", server+".rdb"))
	if err != nil {
		t.Fatal(err)
	}
	return file
}

// snapshotWith returns a snapshot without a checksum that has the given records.
func snapshotWith(records string) []byte {
	return []byte("REDIS0011\xfe\x00" + records + "\xff\x00\x00\x00\x00\x00\x00\x00\x00")
}

func saved(t *testing.T, name string, contents []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, contents, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func gzipped(file []byte) []byte {
	var b bytes.Buffer
	z := gzip.NewWriter(&b)
	z.Write(file)
	z.Close()
	return b.Bytes()
}

func (w *world) wantValue(t *testing.T, db int, key, want string) {
	t.Helper()
	got := w.must(t, "get", "--db", fmt.Sprint(db), key)
	if got = strings.Join(strings.Fields(got), ""); got != want {
		t.Errorf("%s in database %d is %.200s, want %s", key, db, got, want)
	}
}

func TestImportSnapshot(t *testing.T) {
	w := currentWorld(t)
	w.stdin = bytes.NewReader(gzipped(realSnapshot(t, "redis-8.8")))
	wantContains(t, w.must(t, "import", "-"), "28 keys: 28 acknowledged", "database 0: 23 keys", "database 1: 4 keys", "database 15: 1 key")
	wantContains(t, w.err.String(), "Redis function library (1)", "Redis module type vectorset (1)", "Redis array (1)",
		"field TTLs of a Redis hash (2)", "idempotent producers of a Redis stream (1)")
	w.wantValue(t, 15, "string", "other")
	w.wantValue(t, 0, "zset:table", `[["c","-inf"],["b",0.1],["a",1],["e",1],["d",1e+300]]`)
	w.wantValue(t, 1, "ttl:small", `{"a":"1","b":"2"}`)
	if got := w.ring.records["expiring"].Expires; got != 4102444800123 {
		t.Errorf("expiry: %d", got)
	}
	for key, want := range map[string]string{
		"stream":                        `4 of 5, workers at 2-0: 1-2 "bob" 1000 7, 2-0 "ann" 2000 1,`,
		"\x00chord.db\x001\x00released": `1 of 1, g at 0-0: 1-1 "" 0 1,`,
	} {
		s, ok := stream.Decode(w.ring.records[key].Value)
		if !ok {
			t.Fatalf("%q is not a stream", key)
		}
		g := s.Groups[len(s.Groups)-1]
		got := fmt.Sprintf("%d of %d, %s at %v:", len(s.Entries), s.Added, g.Name, g.LastDelivered)
		for _, p := range g.Pending {
			got += fmt.Sprintf(" %v %q %d %d,", p.ID, p.Consumer, p.Delivered, p.Deliveries)
		}
		if got != want {
			t.Errorf("%q: got %s, want %s", key, got, want)
		}
	}
}

func TestDamagedSnapshotWritesNothing(t *testing.T) {
	whole := realSnapshot(t, "valkey-9.1")
	packed := gzipped(whole)
	for name, file := range map[string][]byte{
		"cut":                  whole[:len(whole)-1],
		"cut in the header":    whole[:9],
		"changed":              bytes.Replace(whole, []byte("other"), []byte("otter"), 1),
		"changed header":       append([]byte("W"), whole[1:]...),
		"compressed, then cut": packed[:len(packed)-4],
		"cut, then compressed": gzipped(whole[:len(whole)-20]),
		"followed by garbage":  append(bytes.Clone(whole), "garbage\n"...),
		"corrupt command":      append(bytes.Clone(whole), "*2\r\n$3\r\nDEL\r\nkey\r\n"...),
		"duplicate member":     snapshotWith("\x00\x01k\x01v\x02\x01s\x02\x01a\x01a"),
	} {
		for _, path := range []string{"-", saved(t, "dump", file)} {
			w := currentWorld(t)
			w.stdin = bytes.NewReader(file)
			if code := w.chord(t, "import", path, "--skip-bad"); code != cli.ExitUsage || w.ring.calls > 0 {
				t.Errorf("%s, from %s: exit code %d after %d writes: %s", name, path, code, w.ring.calls, &w.err)
			}
		}
	}
	if w := currentWorld(t); w.chord(t, "import", saved(t, "dump.rdb", nil)) != cli.ExitUsage {
		t.Error("an empty dump.rdb was accepted")
	}
}

func TestSnapshotLeavesOutWhatDoesNotFit(t *testing.T) {
	text := func(n int) string {
		return string(binary.BigEndian.AppendUint32([]byte{0x80}, uint32(n))) + strings.Repeat("x", n)
	}
	const past = "\x01\x00\x00\x00\x00\x00\x00\x00"
	path := saved(t, "dump.rdb", snapshotWith("\x00\x01k\x01v"+"\xfc"+past+"\x00\x03old\x01v"+"\x00\x00\x01v"+
		"\x00\x04over"+text(2001)+"\x00\x03far"+text(9000)+"\x00"+text(1025)+"\x01v"+"\x01\x04list\x01"+text(9000)+
		"\x18\x01h"+past+"\x02\x01\x03old\x01v\x00\x03new\x01v"+"\x18\x04gone"+past+"\x01\x01\x01f\x01v"))
	w := currentWorld(t)
	w.ring.hello.MaxValueBytes = 2000
	w.must(t, "import", path)
	wantContains(t, w.err.String(), "oversized key or value (4)", "expired key (2)", "empty name (1)", `Leaving out "far"`, "no checksum")
	if got := slices.Sorted(maps.Keys(w.ring.records)); !slices.Equal(got, []string{"h", "k"}) {
		t.Errorf("stored %q", got)
	}
	w.wantValue(t, 0, "h", `{"new":"v"}`)
}

func TestCommandsAfterASnapshot(t *testing.T) {
	file := append(realSnapshot(t, "redis-7.4"), protocol(t, `SELECT 0
		INCR int8
		DEL int16
		RENAME set:int16 renamed
		HDEL hash:small a
		PERSIST expiring
		BITFIELD 007 SET u8 0 49
		BITOP OR bits empty int32
		XADD stream:empty 5-1 f v
		XCLAIM stream:empty g c 0 5-1 TIME 3000 RETRYCOUNT 1 FORCE JUSTID LASTID 5-1
		XGROUP DESTROY stream workers
		SWAPDB 15 3
		SELECT 1
		FLUSHDB
		SET new 1`)...)
	w := currentWorld(t)
	wantContains(t, w.must(t, "import", saved(t, "appendonly.aof", file)), "database 0: 23 keys", "database 1: 1 key", "database 3: 1 key")
	for key, want := range map[string]string{
		"int8": "-99", "renamed": `["-2","1"]`, "hash:small": `{"2":"b"}`, "007": "107", "bits": "-2000000000", "int64": "9000000000",
	} {
		w.wantValue(t, 0, key, want)
	}
	w.wantValue(t, 3, "string", "other")
	if s, _ := stream.Decode(w.ring.records["stream:empty"].Value); len(s.Entries) != 1 || len(s.Groups[0].Pending) != 1 {
		t.Errorf("stream:empty is %+v", s)
	}
	if s, _ := stream.Decode(w.ring.records["stream"].Value); len(s.Entries) != 4 || len(s.Groups) != 1 {
		t.Errorf("stream is %+v", s)
	}
	if got := w.ring.records["expiring"].Expires; got != 0 {
		t.Errorf("expiry: %d", got)
	}
}

// A large collection appears only when it is complete, and --resume repeats only what is missing.
func TestLargeCollectionOfASnapshot(t *testing.T) {
	const members = 6000
	set := binary.BigEndian.AppendUint32([]byte("\x02\x03set\x80"), members)
	for i := range members {
		set = fmt.Appendf(set, "\x40\x64%0100d", i)
	}
	path := saved(t, "dump.rdb", snapshotWith("\x00\x01a\x01v"+string(set)+"\x00\x01z\x01v"))
	w := currentWorld(t)
	wantContains(t, w.must(t, "import", path, "--dry-run"), `"set" = large set`, "3 pairs")

	pages := 0
	w.ring.fail = func(op node.Op, _ int) error {
		if _, page := collection.OfPage(op.Key); page {
			if pages++; pages > 20 {
				return node.ErrUnreachable
			}
		}
		return nil
	}
	if code := w.chord(t, "import", path, "--retry-for", "0s"); code != cli.ExitOther || w.ring.acks["set"] > 0 {
		t.Fatalf("exit code %d, %d writes of the key: %s", code, w.ring.acks["set"], &w.err)
	}
	w.ring.fail = nil
	if code := w.chord(t, "import", path, "--resume", "--single-shard"); code != cli.ExitUsage {
		t.Errorf("resumed into other databases: exit code %d", code)
	}
	wantContains(t, w.must(t, "import", path, "--resume"), "1 key: 1 acknowledged")
	if got := strings.Count(w.must(t, "get", "set"), `"`) / 2; got != members || !collection.Large(w.ring.records["set"].Value) {
		t.Errorf("the set has %d members", got)
	}
}

func TestImportIntoSingleShardDatabases(t *testing.T) {
	path := saved(t, "dump.rdb", realSnapshot(t, "redis-6.2"))
	w := currentWorld(t)
	wantContains(t, w.must(t, "import", path, "--single-shard"), "database 31: 1 key (single-shard; database 15 on the --resp-single port)")
	w.wantValue(t, 16, "int8", "-100")

	restored := currentWorld(t)
	exported := w.must(t, "export")
	wantContains(t, exported, `"form":"stream"`)
	restored.stdin = strings.NewReader(exported)
	restored.must(t, "import", "-")
	restored.wantValue(t, 31, "string", "other")
	if again := restored.must(t, "export"); again != exported {
		t.Errorf("after an import, the export is\n%.2000s\nwant\n%.2000s", again, exported)
	}
}

func TestNewFeaturesAreRefusedBeforeAnyWrite(t *testing.T) {
	path := saved(t, "dump.rdb", realSnapshot(t, "redis-7.0"))
	exported := saved(t, "dump.tsv", format.TSV.AppendLine([]byte("k\tv\n"), format.Pair{Key: format.StoredKey(16, []byte("k"))}))
	set := binary.BigEndian.AppendUint32([]byte("\x02\x03set\x80"), 6000)
	for i := range 6000 {
		set = fmt.Appendf(set, "\x40\x64%0100d", i)
	}
	largeSet := saved(t, "set.rdb", snapshotWith("\x00\x01a\x01v"+string(set)))
	largeList := saved(t, "list.jsonl", format.JSON.AppendLine([]byte(`{"key":"a","value":"v"}`+"\n"), format.Pair{
		Key: []byte("list"), Form: node.List, Value: collection.Append(nil, [][]byte{bytes.Repeat([]byte("x"), 40<<10)}),
	}))
	old := func(w *world) { w.ring.hello.Programs, w.ring.hello.RingUpgraded = false, false }
	tooOld := " cannot be used until every server is upgraded; the server " + newFakeRing().hello.Addr + " is too old"
	hashed := func(w *world) { w.ring.hello.Placement = ring.BySHA256 }
	for _, test := range []struct {
		ring func(*world)
		args []string
		want string
	}{
		{old, []string{"import", path, "--skip-bad"}, "streams" + tooOld},
		{old, []string{"import", path, "--single-shard"}, "single-shard databases" + tooOld},
		{old, []string{"import", largeSet}, "large collections" + tooOld},
		{old, []string{"import", largeList}, "large collections" + tooOld},
		{old, []string{"import", exported}, "single-shard databases" + tooOld},
		{old, []string{"put", "k", "v", "--db", "16"}, "single-shard databases" + tooOld},
		{hashed, []string{"import", path, "--single-shard"}, "SHA-256"},
		{hashed, []string{"mput", "k=v", "--db", "31"}, "SHA-256"},
	} {
		w := currentWorld(t)
		test.ring(w)
		if code := w.chord(t, test.args...); code != cli.ExitPrecondition || w.ring.calls > 0 || !strings.Contains(w.err.String(), test.want) {
			t.Errorf("%q: exit code %d after %d writes: %s", test.args, code, w.ring.calls, &w.err)
		}
	}
}
