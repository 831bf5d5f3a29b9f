package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// TestExportedPairIsNoHeader: key<TAB>value is a pair if "chord export" has written it, and names columns if not.
func TestExportedPairIsNoHeader(t *testing.T) {
	w := newBulkWorld(t)
	w.must(t, "put", "key", "value")
	for i := range 100 {
		if key := fmt.Sprintf("user:%d", i); ring.Hash([]byte("key")).Less(ring.Hash([]byte(key))) {
			w.must(t, "put", key, "Anna")
		}
	}
	dump := filepath.Join(t.TempDir(), "dump.tsv")
	w.must(t, "export", dump)
	if !strings.HasPrefix(readText(t, dump), "key\tvalue\n") {
		t.Fatal("the pair is not the first one")
	}
	to := newBulkWorld(t)
	to.must(t, "import", dump)
	wantSameRecords(t, to.ring, w.ring)
}

// manyPairs has n pairs key-i, value-i in each format.
func manyPairs(n int) map[string]string {
	files := make(map[string]*strings.Builder)
	add := func(name, text string, args ...any) {
		if files[name] == nil {
			files[name] = &strings.Builder{}
		}
		fmt.Fprintf(files[name], text, args...)
	}
	base64 := func(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }
	add("csv", "key;value\r\n")
	add("etcd", `{"header":{},"kvs":[`)
	add("consul", "[\n")
	add("redis map", "{")
	for i := range n {
		k, v, comma := fmt.Sprintf("key-%d", i), fmt.Sprintf("value-%d", i), ","
		if i == n-1 {
			comma = ""
		}
		add("tsv", "%s\t%s\n", k, v)
		add("json", `{"key":%q,"value":%q}`+"\n", k, v)
		add("csv", "%s;\"%s\"\r\n", k, v)
		add("etcd", `{"key":%q,"value":%q}%s`, base64(k), base64(v), comma)
		add("consul", `{"key":%q,"flags":0,"value":%q}%s`+"\n", k, base64(v), comma)
		add("redis map", "%q:%q%s", k, v, comma)
		add("redis commands", "MSET %s %s\n", k, v)
		add("redis protocol", "*3\r\n$3\r\nSET\r\n$%d\r\n%s\r\n$%d\r\n%s\r\n", len(k), k, len(v), v)
		add("memcached", "add %s 0 0 %d\r\n%s\r\n", k, len(v), v)
	}
	add("etcd", `],"count":%d}`, n)
	add("consul", "]\n")
	add("redis map", "}")
	all := make(map[string]string)
	for name, text := range files {
		all[name] = text.String()
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = io.WriteString(w, all["csv"]) // into memory
	w.Close()
	all["csv, packed by gzip"] = packed.String()
	z, _ := zstd.NewWriter(nil)
	all["json, packed by zstd"] = string(z.EncodeAll([]byte(all["json"]), nil))
	return all
}

// TestImportResumesAllFormats: Ctrl-C in the middle, then --resume: together they acknowledge every pair exactly once.
func TestImportResumesAllFormats(t *testing.T) {
	const pairs = 300
	for name, text := range manyPairs(pairs) {
		t.Run(name, func(t *testing.T) {
			w := newBulkWorld(t)
			path := writeFile(t, text)
			ctx, interrupt := context.WithCancel(t.Context())
			w.ring.fail = func(op node.Op, n int) error {
				if n == pairs/3 {
					interrupt()
				}
				if n > 10 && n < 20 {
					return errors.New("broken")
				}
				return nil
			}
			if got, want := w.run(ctx, []string{"import", path, "--in-flight", "8", "--retry-for", "0s"}), cli.ExitInterrupted; got != want {
				t.Fatalf("exit code: got %d, want %d\n%s", got, want, w.err.String())
			}
			w.ring.fail = nil
			w.must(t, "import", path, "--resume")
			wantLines(t, w.ring, pairs)
		})
	}
}

// TestImportResumesFirstVersion: a checkpoint of the first version has places in the file, and lines by the same
// numbers.
func TestImportResumesFirstVersion(t *testing.T) {
	w := newBulkWorld(t)
	path := writeFile(t, "a\t1\n\nb\t2\nc\t3\nd\t4\n")
	in, err := w.openInput(path)
	if err != nil {
		t.Fatal(err)
	}
	defer in.close()
	checkpoint := fmt.Sprintf(`{"input":{"size":%d,"head":%q},"format":"tsv","line":4,"offset":13,"redo":[{"line":3,"offset":5}],"acknowledged":2}`, in.print.Size, in.print.Head)
	if err := os.WriteFile(path+".checkpoint", []byte(checkpoint), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must(t, "import", path, "--resume")
	if got, want := slices.Sorted(maps.Keys(w.ring.records)), []string{"b", "d"}; !slices.Equal(got, want) {
		t.Errorf("keys of the second run: got %q, want %q", got, want)
	}
}

// TestImportNamesWhatItLeavesOut: nothing that is not stored is passed over in silence.
func TestImportNamesWhatItLeavesOut(t *testing.T) {
	w := newBulkWorld(t)
	path := writeFile(t, `{"key":"cert/web","value":"pem","Expires":"2020-05-01T00:00:00Z"}
{"key":"user/7","value":"ann","Key":"primary"}
{"key":"old","value":"x","expires":"2020-05-01T00:00:00Z"}
`)
	out := w.must(t, "import", path)
	if want := "2 lines: 2 acknowledged, 0 failed, 0 skipped"; !strings.HasPrefix(out, want) {
		t.Errorf("got %q, want prefix %q", out, want)
	}
	if got, want := w.err.String(), "Left out: field \"Expires\" (1), field \"Key\" (1), expired key (1)\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for key, want := range map[string]string{"cert/web": "pem", "user/7": "ann", "old": "", "primary": ""} {
		if got := w.ring.records[key]; string(got.Value) != want || got.Expires != 0 {
			t.Errorf("%s: got %q, expires %d; want %q, never", key, got.Value, got.Expires, want)
		}
	}
}

// TestAppendOnlyDirectory: whatever part of an append-only file is named, all of it is imported, or nothing.
func TestAppendOnlyDirectory(t *testing.T) {
	const noChecksum = "\x00\x00\x00\x00\x00\x00\x00\x00"
	const emptyBase = "REDIS0010\xfa\tredis-ver\x067.0.15\xfa\nredis-bits\xc0@\xfa\x05ctime\xc2D ,k\xfa\baof-base\xc0\x01\xff" + noChecksum
	manifest := "file a.aof.2.base.%s seq 2 type b\nfile a.aof.1.incr.aof seq 1 type h\nfile a.aof.2.incr.aof seq 2 type i\nfile a.aof.3.incr.aof seq 3 type i\n"
	parts := map[string]string{
		"a.aof.2.base.aof": string(protocol(t, "SELECT 0\nSET visits 41\n")),
		"a.aof.1.incr.aof": string(protocol(t, "SELECT 0\nSET old 1\n")),
		"a.aof.2.incr.aof": string(protocol(t, "SELECT 0\nINCR visits\n")),
		"a.aof.3.incr.aof": string(protocol(t, "SELECT 0\nINCR visits\n")),
	}
	for _, test := range []struct {
		name         string
		base         string // in place of the first part
		path, visits string
		remove, want string
		add          string // an extra file
	}{
		{name: "directory", visits: "43"},
		{name: "manifest", path: "a.aof.manifest", visits: "43"},
		{name: "base", path: "a.aof.2.base.aof", visits: "43"},
		{name: "end", path: "a.aof.3.incr.aof", visits: "43"},
		{name: "empty snapshot", base: emptyBase, visits: "2"},
		{name: "snapshot", base: strings.Replace(emptyBase, "\xff", "\xfe\x00\xfb\x01\x00\x00\x06visits\xc0\x07\xff", 1), visits: "9"},
		{name: "corrupt snapshot", base: strings.Replace(emptyBase, noChecksum, "12345678", 1), want: "checksum"},
		{name: "end alone", path: "a.aof.3.incr.aof", remove: "a.aof.manifest", want: "is only an incremental part"},
		{name: "base alone", path: "a.aof.2.base.aof", remove: "a.aof.manifest", visits: "41"},
		{name: "empty Valkey snapshot", base: strings.Replace(emptyBase, "REDIS0010", "VALKEY080", 1), visits: "2"},
		{name: "Valkey snapshot", base: "VALKEY080\xfe\x00\x00\x06visits\x013\xff" + noChecksum, visits: "5"},
		{name: "rewrite with a stale manifest", add: "temp-a.aof.incr", want: "aof_rewrite_in_progress:0"},
		{name: "rewrite, by the manifest", path: "a.aof.manifest", add: "temp-a.aof.incr", want: "aof_rewrite_in_progress:0"},
		{name: "rewrite, by a part", path: "a.aof.2.base.aof", add: "temp-a.aof.incr", want: "aof_rewrite_in_progress:0"},
		{name: "first rewrite", remove: "a.aof.manifest", add: "temp-a.aof.incr", want: "aof_rewrite_in_progress:0"},
		{name: "hole", remove: "a.aof.2.incr.aof", want: "no such file"},
	} {
		t.Run(test.name, func(t *testing.T) {
			dir := t.TempDir()
			write := func(name, text string) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			for name, text := range parts {
				write(name, text)
			}
			write("a.aof.manifest", fmt.Sprintf(manifest, "aof"))
			if test.base != "" {
				write("a.aof.2.base.rdb", test.base)
				write("a.aof.manifest", fmt.Sprintf(manifest, "rdb"))
			}
			if test.add != "" {
				write(test.add, "")
			}
			if test.remove != "" {
				if err := os.Remove(filepath.Join(dir, test.remove)); err != nil {
					t.Fatal(err)
				}
			}
			w := newBulkWorld(t)
			code := w.chord(t, "import", filepath.Join(dir, test.path))
			if ok := code == cli.ExitOK; ok != (test.want == "") || !strings.Contains(w.err.String(), test.want) {
				t.Fatalf("exit code %d, %s, want %q", code, w.err.String(), test.want)
			}
			if got := string(w.ring.records["visits"].Value); got != test.visits || len(w.ring.records) > 1 {
				t.Errorf("visits: got %q of %d keys, want %q", got, len(w.ring.records), test.visits)
			}
		})
	}
}

// redisArgs splits a Redis command at spaces. An argument may be a quoted Go string.
func redisArgs(t *testing.T, line string) (args [][]byte) {
	t.Helper()
	for line = strings.TrimSpace(line); line != ""; line = strings.TrimSpace(line) {
		arg, rest, _ := strings.Cut(line, " ")
		if line[0] == '"' {
			quoted, err := strconv.QuotedPrefix(line)
			if err != nil {
				t.Fatalf("%s: %v", line, err)
			}
			arg, _ = strconv.Unquote(quoted) // QuotedPrefix has validated it
			rest = line[len(quoted):]
		}
		args, line = append(args, []byte(arg)), rest
	}
	return args
}

// protocol encodes commands, one per line, in RESP.
func protocol(t *testing.T, lines string) (out []byte) {
	t.Helper()
	for line := range strings.Lines(lines) {
		args := redisArgs(t, line)
		out = fmt.Appendf(out, "*%d\r\n", len(args))
		for _, arg := range args {
			out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	return out
}
