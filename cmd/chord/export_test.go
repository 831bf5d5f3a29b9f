package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/testutil/posix"
	"github.com/chordkv/chord/node"
)

// awkward are byte strings that line-based formats tend to mangle.
var awkward = []string{
	"plain", "", " ", " leading and trailing ", "tab\there", "new\nline", "cr\rhere", "ends with cr\r", `back\slash`, `\t`, `\x41`, "nul\x00byte",
	"\xff\xfe not UTF-8", "half \xe2\x82", "ümlaut 漢字 🙂", "\uFFFD", "<html>&amp;", "\u2028", "\x1b[31mred", "\x7f", `{"key":1}`, `"quoted"`,
	`"quoted, ""twice"""`, "key", "value", "SET", "sep=;", "a,b", "*3", "\uFEFFmark",
	"Q:\nWhat?", "a \"b:\tc", `C:\temp`,
}

// fillAwkward puts keys and values that are hard to write.
func fillAwkward(t *testing.T, f *fakeRing) {
	t.Helper()
	for i, s := range awkward {
		op := node.Op{Kind: node.OpPut, Key: []byte(fmt.Sprintf("%s%d-%s", keyspace.DatabasePrefix(i%keyspace.Databases), i, s)), Value: []byte(s)}
		if _, err := f.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
}

func wantSameRecords(t *testing.T, got, want *fakeRing) {
	t.Helper()
	if len(got.records) != len(want.records) {
		t.Errorf("got %d keys, want %d", len(got.records), len(want.records))
	}
	for key, r := range want.records {
		if g, ok := got.records[key]; !ok || string(g.Value) != string(r.Value) || g.Manifest != r.Manifest || g.Flags != r.Flags || g.Form != r.Form {
			t.Errorf("%q: got %q (there: %v), want %q", key, g.Value, ok, r.Value)
		}
	}
}

// TestExportImportRoundTrip: any bytes survive, through files and through pipes.
func TestExportImportRoundTrip(t *testing.T) {
	for _, format := range []string{"json", "tsv"} {
		from := newBulkWorld(t)
		fillAwkward(t, from.ring)
		path := filepath.Join(t.TempDir(), "dump")
		from.must(t, "export", path, "--format", format)
		wantNoFile(t, path+".checkpoint")
		to := newBulkWorld(t)
		to.must(t, "import", path)
		wantSameRecords(t, to.ring, from.ring)

		piped := newBulkWorld(t)
		piped.stdin = strings.NewReader(from.must(t, "export", "--format", format))
		piped.must(t, "import", "-")
		wantSameRecords(t, piped.ring, from.ring)
	}
}

// TestExportFormat: the name of the file says the format, unless the flag does.
func TestExportFormat(t *testing.T) {
	const asJSON, asTSV = `{"key":"k","value":"v"}` + "\n", "k\tv\n"
	w := newBulkWorld(t)
	w.must(t, "put", "k", "v")
	for _, c := range []struct{ name, format, want string }{
		{"dump.tsv", "", asTSV}, {"dump.TSV", "", asTSV}, {"dump.jsonl", "", asJSON}, {"dump", "", asJSON}, {"json.tsv", "json", asJSON}, {"tsv.json", "tsv", asTSV},
	} {
		path := filepath.Join(t.TempDir(), c.name)
		args := []string{"export", path}
		if c.format != "" {
			args = append(args, "--format", c.format)
		}
		w.must(t, args...)
		if got, err := os.ReadFile(path); err != nil || string(got) != c.want {
			t.Errorf("%s: got %q, %v, want %q", strings.Join(args, " "), got, err, c.want)
		}
	}
}

// TestExportResume: an export that breaks in the middle and is resumed writes the same file as one that does not, and
// until then a good one that was there stays.
func TestExportResume(t *testing.T) {
	w, whole := brokenWorld(t)
	for _, earlier := range []string{"", "the good dump"} {
		broken := filepath.Join(t.TempDir(), "broken")
		args := []string{"export", broken}
		if earlier != "" {
			args = append(args, "--force")
			writeText(t, broken, earlier)
		}
		w.breakOff(t, args...)
		if earlier == "" {
			wantNoFile(t, broken)
		} else if got := readText(t, broken); got != earlier {
			t.Errorf("after a failure: got %q, want %q", got, earlier)
		}
		if code := w.chord(t, "export", broken); code != cli.ExitUsage {
			t.Errorf("without --resume it begins anew: exit code %d", code)
		}
		// What was written after the last checkpoint, for example half a line, goes away.
		part := broken + ".part"
		writeText(t, part, readText(t, part)+`{"key":"ha`)
		w.must(t, "export", broken, "--resume")
		wantWhole(t, broken, whole)
	}
}

// TestExportResumesEarlierVersion: version 1.0 wrote FILE itself, and a checkpoint that does not name FILE.part.
func TestExportResumesEarlierVersion(t *testing.T) {
	w, whole := brokenWorld(t)
	broken := filepath.Join(t.TempDir(), "broken")
	w.breakOff(t, "export", broken)
	if err := os.Rename(broken+".part", broken); err != nil {
		t.Fatal(err)
	}
	state := readText(t, broken+".checkpoint")
	at := strings.Index(state, `,"part"`)
	if at < 0 {
		t.Fatalf("checkpoint %s", state)
	}
	writeText(t, broken+".checkpoint", state[:at]+"}")
	w.must(t, "export", broken, "--resume")
	wantWhole(t, broken, whole)
}

// TestExportSparesNewFile: a file that appeared after the beginning is not overwritten, neither by the export nor by
// the one that resumes it.
func TestExportSparesNewFile(t *testing.T) {
	w, whole := brokenWorld(t)
	path := filepath.Join(t.TempDir(), "dump")
	w.ring.calls = 0
	w.ring.fail = func(_ node.Op, n int) error {
		if n == 200 {
			writeText(t, path, "somebody else's")
		}
		return nil
	}
	for _, args := range [][]string{{"export", path}, {"export", path, "--resume"}} {
		if code := w.chord(t, args...); code != cli.ExitUsage || readText(t, path) != "somebody else's" {
			t.Errorf("%v: exit code %d, and the file has %q", args, code, readText(t, path))
		}
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	w.must(t, "export", path, "--resume")
	wantWhole(t, path, whole)
}

// TestExportToPipe: a pipe or device is no file that is there already, and none to resume.
func TestExportToPipe(t *testing.T) {
	w, whole := brokenWorld(t)
	pipe := filepath.Join(t.TempDir(), "pipe")
	posix.Mkfifo(t, pipe)
	read := make(chan string)
	go func() {
		text, _ := os.ReadFile(pipe)
		read <- string(text)
	}()
	w.must(t, "export", pipe)
	if got := <-read; got != whole {
		t.Errorf("the pipe got %d bytes, want %d", len(got), len(whole))
	}
	wantNoFile(t, pipe+".checkpoint")
	if got := w.must(t, "export", "/dev/stdout"); got != whole {
		t.Errorf("/dev/stdout got %d bytes, want %d", len(got), len(whole))
	}
}

// brokenWorld returns a ring of 500 keys, and what an export of it gives.
func brokenWorld(t *testing.T) (w *world, whole string) {
	t.Helper()
	w = newBulkWorld(t)
	for i := range 500 {
		if _, err := w.ring.Do(t.Context(), node.Op{Kind: node.OpPut, Key: fmt.Appendf(nil, "key-%d", i), Value: []byte("v")}); err != nil {
			t.Fatal(err)
		}
	}
	return w, w.must(t, "export")
}

// breakOff runs a command whose ring is gone after 200 calls.
func (w *world) breakOff(t *testing.T, args ...string) {
	t.Helper()
	w.ring.calls = 0
	w.ring.fail = func(_ node.Op, n int) error {
		if n == 200 {
			return errors.New("the ring is gone")
		}
		return nil
	}
	if got, want := w.chord(t, args...), cli.ExitOther; got != want {
		t.Fatalf("exit code: got %d, want %d", got, want)
	}
	w.ring.fail = nil
}

// wantWhole checks an export, and that nothing is left beside it.
func wantWhole(t *testing.T, path, want string) {
	t.Helper()
	if got := readText(t, path); got != want {
		t.Errorf("%s has %d bytes, want the %d of a whole export, in the same order", path, len(got), len(want))
	}
	if files, err := os.ReadDir(filepath.Dir(path)); err != nil || len(files) != 1 {
		t.Errorf("files: %v (%v), want one", files, err)
	}
}

func writeText(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func readText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestExportDoesNotOverwrite(t *testing.T) {
	w := newBulkWorld(t)
	path := filepath.Join(t.TempDir(), "dump")
	w.must(t, "export", path)
	if got, want := w.chord(t, "export", path), cli.ExitUsage; got != want {
		t.Errorf("second export: exit code: got %d, want %d", got, want)
	}
	w.must(t, "export", path, "--force")
}

func TestExportMakesNoFileWithoutRing(t *testing.T) {
	w := newBulkWorld(t)
	w.ring.down = goldenFailures["refused"]
	path := filepath.Join(t.TempDir(), "dump")
	if got, want := w.chord(t, "export", path), cli.ExitUnavailable; got != want {
		t.Errorf("exit code: got %d, want %d", got, want)
	}
	wantNoFile(t, path)
	wantNoFile(t, path+".checkpoint")
}

// TestLargeValuesTravel: an export has large values, and an import puts them into another ring, or in their own place,
// whole.
func TestLargeValuesTravel(t *testing.T) {
	w := newBulkWorld(t)
	dir := t.TempDir()
	file, dump := filepath.Join(dir, "file"), filepath.Join(dir, "dump")
	content := strings.Repeat("0123456789abcdef", 50_000)
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must(t, "put", "--chunked", "large", file)
	w.must(t, "put", "small", "value")
	w.must(t, "export", dump)
	w.must(t, "import", dump)
	if got := w.must(t, "get", "large"); got != content {
		t.Errorf("imported in its own place: got %d bytes, want %d", len(got), len(content))
	}
	old := w.ring
	w.ring = newFakeRing()
	w.must(t, "import", dump)
	if got := w.must(t, "get", "large"); got != content {
		t.Errorf("imported into another ring: got %d bytes, want %d", len(got), len(content))
	}
	wantSameRecords(t, w.ring, old)
	if got := w.must(t, "gc-chunks", "--older-than", "1m", "-q"); got != "" {
		t.Errorf("gc-chunks: got %q", got)
	}
	w.must(t, "del", "large")
	if got, want := w.must(t, "export", "-q"), "{\"key\":\"small\",\"value\":\"value\"}\n"; got != want {
		t.Errorf("after the delete: got %q, want %q", got, want)
	}
}

// TestCollectionsTravel: hashes, lists, sets and sorted sets come back byte for byte, with their order, scores and
// times.
func TestCollectionsTravel(t *testing.T) {
	w := newBulkWorld(t)
	for _, line := range []string{
		`HSET hash name Anna "" "" a\xff "\x00"`, `HSET text name Anna age 42`, `RPUSH list b a b ""`, `SADD set b a "ü\n"`, `SADD binary "\xff" a`,
		`ZADD ranks 1.5 b 1.5 a -inf low inf high 9007199254740993 big 5e-324 tiny 0.1 "\xff"`, `ZADD board 3 c 1 a 2 b`,
	} {
		args := redisArgs(t, line)
		r := redis.ReplayOf(node.Plain, nil)
		if _, err := r.Do(args, 1000); err != nil {
			t.Fatal(err)
		}
		form := map[byte]node.Form{'H': node.Hash, 'R': node.List, 'S': node.Set, 'Z': node.SortedSet}[line[0]]
		op := node.Op{Kind: node.OpPut, Key: args[1], Value: r.Value(), Form: form, Flags: 7, Expires: 4102444800123}
		if _, err := w.ring.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	dump := filepath.Join(t.TempDir(), "dump.jsonl")
	w.must(t, "export", dump)
	for _, want := range []string{`"value":{"name":"Anna","age":"42"}`, `"value":["b","a","b",""]`, `"value":[["a",1],["b",2],["c",3]]`, `"value_base64":["/w==","YQ=="]`} {
		if text := readText(t, dump); !strings.Contains(text, want) {
			t.Errorf("no %s in the dump:\n%s", want, text)
		}
	}
	to := newBulkWorld(t)
	to.must(t, "import", dump)
	wantSameRecords(t, to.ring, w.ring)
	some := w.must(t, "mget", "-o", "json", "ranks", "hash")
	to = newBulkWorld(t)
	to.stdin = strings.NewReader(some)
	to.must(t, "mput", "-")
	for _, key := range []string{"ranks", "hash"} {
		if got, want := to.ring.records[key], w.ring.records[key]; string(got.Value) != string(want.Value) || got.Form != want.Form {
			t.Errorf("%s by mget and mput: got %q, want %q", key, got.Value, want.Value)
		}
	}
}

// Of a large collection the record of its key has no elements, and is shown to nobody.
func TestGetLarge(t *testing.T) {
	w := newBulkWorld(t)
	if _, err := w.ring.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte("k"), Value: []byte("\x02head"), Form: node.Hash}); err != nil {
		t.Fatal(err)
	}
	for _, output := range []string{"text", "json"} {
		if got, errs := w.chord(t, "get", "k", "-o", output), w.err.String(); got != cli.ExitPrecondition || !strings.Contains(errs, "the key holds a hash that is too large") || w.out.Len() > 0 {
			t.Errorf("%s: exit code %d: %s%s", output, got, errs, w.out.String())
		}
	}
}

// TestFlagsAndFormTravel: what clients of other systems keep beside a value is shown, exported and imported, and a
// collection is no text in a format that cannot say what it is.
func TestFlagsAndFormTravel(t *testing.T) {
	w := newBulkWorld(t)
	for key, op := range map[string]node.Op{"pickled": {Flags: 1<<63 | 1}, "hash": {Form: node.Hash}, "ranks": {Flags: 2, Form: node.SortedSet}} {
		op.Kind, op.Key, op.Value = node.OpPut, []byte(key), []byte("v\x00\xff")
		if _, err := w.ring.Do(t.Context(), op); err != nil {
			t.Fatal(err)
		}
	}
	if got := w.must(t, "get", "ranks", "-o", "json"); !strings.Contains(got, `"flags":2,"form":"sorted set"`) {
		t.Errorf("get: %s", got)
	}
	for _, args := range [][]string{{"get", "ranks"}, {"get", "ranks", "--to", filepath.Join(t.TempDir(), "ranks")}, {"mget", "ranks"}} {
		if got, errs := w.chord(t, args...), w.err.String(); got != cli.ExitPrecondition || !strings.Contains(errs, `"ranks": the key holds a sorted set`) || w.out.Len() > 0 {
			t.Errorf("%q: exit code %d: %s%s", args, got, errs, w.out.String())
		}
	}
	dump := filepath.Join(t.TempDir(), "dump")
	w.must(t, "export", dump)
	old := w.ring
	w.ring = newFakeRing()
	w.must(t, "import", dump)
	wantSameRecords(t, w.ring, old)
	w.ring = newFakeRing()
	w.ring.hello.Forms = false
	if got := w.chord(t, "import", dump); got != cli.ExitUsage || len(w.ring.records) > 0 {
		t.Errorf("into an older ring: exit code %d, %d keys", got, len(w.ring.records))
	}
	w.ring = old
	if got, want := w.chord(t, "export", "--format", "tsv"), cli.ExitOther; got != want {
		t.Errorf("exit code: got %d, want %d", got, want)
	}
	if out := w.out.String(); !strings.HasPrefix(out, "pickled\t") || strings.Count(out, "\n") != 1 {
		t.Errorf("tsv: %q", out)
	}
}
