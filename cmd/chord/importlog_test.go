package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// appendOnlyDirectory returns a directory with a base and one incremental part, and the path of that part.
func appendOnlyDirectory(t *testing.T, base, commands []byte) (dir, incremental string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "appendonlydir [1]")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	manifest := "# Redis accepts comments, and fields in any order.\ntype i seq 1 file log.1.incr.aof\nfile log.1.base.rdb seq 1 type b\n"
	for name, contents := range map[string][]byte{"log.manifest": []byte(manifest), "log.1.base.rdb": base, "log.1.incr.aof": commands} {
		if err := os.WriteFile(filepath.Join(dir, name), contents, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir, filepath.Join(dir, "log.1.incr.aof")
}

// appendTo is safe to call from any goroutine.
func appendTo(t *testing.T, path string, data []byte) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		defer f.Close()
		_, err = f.Write(data)
	}
	if err != nil {
		t.Error(err)
	}
}

// onFirstWrite calls f when the ring receives its first write.
func (w *world) onFirstWrite(f func()) {
	once := sync.OnceFunc(f)
	w.ring.fail = func(node.Op, int) error {
		once()
		return nil
	}
}

func (w *world) wantKeys(t *testing.T, want ...string) {
	t.Helper()
	if got := slices.Sorted(maps.Keys(w.ring.records)); !slices.Equal(got, want) {
		t.Errorf("stored %q, want %q: %s", got, want, &w.err)
	}
}

// A command that is appended during the import is not replayed on a key that has already been sent.
func TestGrowingAppendOnlyFile(t *testing.T) {
	var hashes []byte
	for i := range 2000 { // more than the reader buffers
		hashes = fmt.Appendf(hashes, "\x04\x05u%04d\x02\x04name\x32%050d\x06visits\x011", i, i)
	}
	base, first := snapshotWith(string(hashes)), protocol(t, "SELECT 0\nHINCRBY u0001 visits 1")
	dir, part := appendOnlyDirectory(t, base, first)
	single := saved(t, "appendonly.aof", slices.Concat(base, first))
	for path, growing := range map[string]string{dir: part, single: single} {
		w := currentWorld(t)
		w.onFirstWrite(func() { appendTo(t, growing, protocol(t, "HINCRBY u0000 visits 1\nFLUSHALL")) })
		wantContains(t, strings.Join(strings.Fields(w.must(t, "import", path, "-o", "json")), ""), `"acknowledged":2000`, `"grew":true`)
		wantContains(t, w.err.String(), "grew while it was being read")
		w.wantValue(t, 0, "u0000", fmt.Sprintf(`{"name":"%050d","visits":"1"}`, 0))
		w.wantValue(t, 0, "u0001", fmt.Sprintf(`{"name":"%050d","visits":"2"}`, 1))
	}
}

// The last line of a growing text file may be a fragment that looks valid.
func TestGrowingTextFile(t *testing.T) {
	for text, want := range map[string]int{"a\t1\nb\t2\n": 0, "a\t1\nb\t2": cli.ExitUsage} {
		w, path := currentWorld(t), writeFile(t, text)
		w.onFirstWrite(func() { appendTo(t, path, []byte("3\t4\n")) })
		if code := w.chord(t, "import", path); code != want || !strings.Contains(w.err.String(), "grew") {
			t.Errorf("%q: exit code %d, want %d: %s", text, code, want, &w.err)
		}
		w.wantKeys(t, "a", "b")
	}
}

// Wherever an append-only file ends, the import stores the state after its last complete command or transaction.
func TestAppendOnlyFileCutAnywhere(t *testing.T) {
	whole := slices.Concat(snapshotWith("\x00\x01a\x01v"), protocol(t, "SELECT 0\nSET b 1"))
	tail := slices.Concat([]byte("#TS:1700000000\r\n"), protocol(t, "MULTI\nFLUSHALL\nSET c \"x\\n\"\nEXEC"))
	for n := range len(tail) - len("\r\n") {
		w := currentWorld(t)
		w.stdin = bytes.NewReader(slices.Concat(whole, tail[:n]))
		w.must(t, "import", "-")
		w.wantKeys(t, "a", "b")
		if warned := strings.Contains(w.err.String(), "incomplete command or transaction at the end of the file (1)"); warned != (n > 0 && tail[n] != '*' || n > 16) {
			t.Errorf("cut after %q: %s", tail[:n], &w.err)
		}
	}
	w := currentWorld(t)
	w.must(t, "import", saved(t, "appendonly.aof", slices.Concat(whole, tail)))
	w.wantKeys(t, "c")
}

// Only the end of an append-only file may be incomplete. A dump or an earlier part that is cut has lost data.
func TestOtherCutCommandsAreRefused(t *testing.T) {
	cut := append(protocol(t, "SET a 1"), "*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$900\r\nxx"...)
	dir, _ := appendOnlyDirectory(t, cut, protocol(t, "SET c 1"))
	for path, want := range map[string]int{dir: cli.ExitUsage, saved(t, "dump.resp", cut): cli.ExitUsage, saved(t, "appendonly.aof", cut): 0} {
		if w := currentWorld(t); w.chord(t, "import", path) != want || want != 0 && w.ring.calls > 0 {
			t.Errorf("%s: %d writes, want exit code %d: %s", path, w.ring.calls, want, &w.err)
		}
	}
}

func TestDataAfterASnapshot(t *testing.T) {
	const mark = "0123456789abcdef0123456789abcdef01234567"
	file := snapshotWith("\x00\x01k\x01v")
	for _, test := range []struct {
		name, trailer string
		code          int
		says          string
	}{
		{"-", mark, 0, ""},
		{"backup", mark, 0, ""},
		{"-", mark[1:], cli.ExitUsage, "after the snapshot"},
		{"dump.rdb", "\x00\x00\x00", 0, "data after the end of the snapshot (1)"},
		{"dump.rdb", string(file), cli.ExitUsage, "another snapshot"},
		{"dump.rdb", mark + string(file), cli.ExitUsage, "another snapshot"},
	} {
		plain := slices.Concat(file, []byte(test.trailer))
		for _, contents := range [][]byte{plain, gzipped(plain)} {
			w, path := currentWorld(t), test.name
			if w.stdin = bytes.NewReader(contents); path != "-" {
				path = saved(t, path, contents)
			}
			code := w.chord(t, "import", path)
			if code != test.code || (code == 0) != (len(w.ring.records) == 1) || !strings.Contains(w.err.String(), test.says) {
				t.Errorf("%s with %q: exit code %d, %d keys: %s", test.name, test.trailer, code, len(w.ring.records), &w.err)
			}
		}
	}
}

// Redis accepts any 64-bit expiry, and a ring does not.
func TestFarExpiryIsLowered(t *testing.T) {
	for _, file := range [][]byte{
		snapshotWith("\xfc" + string(binary.LittleEndian.AppendUint64(nil, 1<<63-1)) + "\x00\x01k\x01v"),
		protocol(t, "SET k v PXAT 1798298816475000\nSET k w KEEPTTL"),
		protocol(t, "SET k v\nEXPIREAT k 9223372036854775807"),
		protocol(t, "SETEX k 9223372036854775 v"),
		[]byte("add k 0 9223372036854775807 1\r\nv\r\n"),
		[]byte(`{"key":"k","value":"v","expires":"9999-12-31T23:59:59-10:00"}`),
	} {
		w := currentWorld(t)
		w.must(t, "import", saved(t, "input", file))
		if got := w.ring.records["k"].Expires; got != node.MaxExpires || !strings.Contains(w.err.String(), "after the year 9999") {
			t.Errorf("%q: expires at %d: %s", file, got, &w.err)
		}
	}
}

func TestExpiredFieldsAreLeftOut(t *testing.T) {
	const past = "\x01\x00\x00\x00\x00\x00\x00\x00"
	hash := func(name string) string { return "\x18\x01" + name + past + "\x02\x01\x03old\x01v\x00\x03new\x01v" }
	dir, _ := appendOnlyDirectory(t, snapshotWith(hash("a")+hash("b")+hash("c")), protocol(t, `SELECT 0
		HSET a more v
		HPERSIST b FIELDS 1 old
		HDEL c new
		HSET d f v
		HDEL d f
		UNLINK d never
		PEXPIREAT never 1`))
	w := currentWorld(t)
	w.must(t, "import", dir)
	wantContains(t, w.err.String(), "Left out: expired key (1)\n")
	w.wantKeys(t, "a", "b")
	w.wantValue(t, 0, "a", `{"new":"v","more":"v"}`)
	w.wantValue(t, 0, "b", `{"old":"v","new":"v"}`)
}

// What would stop an import halfway fails the dry run, and the import before its first write.
func TestDryRunPredictsFailure(t *testing.T) {
	large := binary.BigEndian.AppendUint32([]byte("\x00\x01a\x01v\x01\x01l\x80"), 30_000)
	paths := []string{
		saved(t, "dump.rdb", snapshotWith(string(large)+strings.Repeat("\x01x", 30_000))),
		writeFile(t, `{"key":"a","value":"1"}`+"\n"+`{"key":"b","value":"x","manifest":true,"expires":"2100-01-01T00:00:00Z"}`),
		saved(t, "appendonly.aof", slices.Concat(snapshotWith("\x00\x01a\x01v"), protocol(t, "JSON.SET j $ 1"))),
	}
	missing := filepath.Join(t.TempDir(), "missing")
	for _, name := range []string{"TMPDIR", "TMP"} { // the second is for Windows
		t.Setenv(name, missing)
	}
	for _, path := range paths {
		w := currentWorld(t)
		if dry, real := w.chord(t, "import", path, "--dry-run"), w.chord(t, "import", path); dry == 0 || real == 0 || w.ring.calls > 0 {
			t.Errorf("%s: exit codes %d and %d after %d writes: %s", path, dry, real, w.ring.calls, &w.err)
		}
	}
}

// The warning about a write says that the import is retrying, and the final error names the line.
func TestImportNamesTheRefusedLine(t *testing.T) {
	w := currentWorld(t)
	w.ring.fail = func(_ node.Op, n int) error {
		refusal := &rpc.OpError{Op: `put "k"`, Err: node.ErrConsistency, Write: true, Attempts: 1, Attempted: []string{"a:7400"}}
		if n > quietRetries+1 {
			refusal.Err = node.ErrInvalid
		}
		return refusal
	}
	w.chord(t, "import", writeFile(t, "\nk\tv\n"))
	wantContains(t, w.err.String(), "; retrying for up to", `line 2: put "k"`)
}
