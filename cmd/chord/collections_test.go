package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// internalKeys returns how many keys of a ring are not the user's.
func internalKeys(t *testing.T, p *liveProcess) (n int) {
	t.Helper()
	cfg := rpc.DefaultClientConfig(p.addr)
	cfg.Timeout = generousTimeout
	c, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	err = c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Bare: true, Only: chunk.Internal}, func(node.Record) error {
		n++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// TestRealLargeCollections: a collection that the ring has in pages is one value for all commands, and leaves nothing
// when another one takes its place.
func TestRealLargeCollections(t *testing.T) {
	many := testtier.Pick(8_000, 20_000) // either way, each collection needs pages
	var list, hash, set, ranks strings.Builder
	for i := range many {
		fmt.Fprintf(&list, " %d", i)
		fmt.Fprintf(&hash, " field%d \"value %d\"", i, i)
		fmt.Fprintf(&set, " member%d", i)
		fmt.Fprintf(&ranks, " %d member%d", i%100, i)
	}
	commands := "RPUSH list" + list.String() + "\nHSET hash" + hash.String() + "\nSADD set" + set.String() + "\nZADD ranks" + ranks.String()
	dir := t.TempDir()
	log, dump, copied, file := filepath.Join(dir, "log"), filepath.Join(dir, "dump"), filepath.Join(dir, "copied"), filepath.Join(dir, "file")
	if err := os.WriteFile(log, protocol(t, commands), 0o600); err != nil {
		t.Fatal(err)
	}
	one, another := startRingWith(t, 1, variant{ring: 1, alone: true}), startRingWith(t, 1, variant{ring: 2, alone: true})
	out, _ := runReal(t, cli.ExitOK, one, "import", log)
	wantContains(t, out, "4 lines: 4 acknowledged, 0 failed")
	runReal(t, cli.ExitOK, one, "export", dump)
	runReal(t, cli.ExitOK, another, "import", dump)
	runReal(t, cli.ExitOK, another, "export", copied)
	text := readText(t, dump)
	if strings.Count(text, "\n") != 4 || strings.Count(text, `"value`) != 4+many || readText(t, copied) != text {
		t.Errorf("%d lines of %d bytes, and %d bytes after an import", strings.Count(text, "\n"), len(text), len(readText(t, copied)))
	}

	var read struct{ Value []string }
	for _, args := range [][]string{{"get", "list"}, {"mget", "list"}, {"watch", "list", "--count", "1"}, {"watch", "--prefix", "list", "--count", "1"}} {
		out, _ := runReal(t, cli.ExitOK, one, append(args, "-o", "json")...)
		if err := json.Unmarshal([]byte(out), &read); err != nil || len(read.Value) != many || read.Value[many-1] != fmt.Sprint(many-1) {
			t.Errorf("%v: %d elements, %v", args, len(read.Value), err)
		}
	}
	runReal(t, cli.ExitOK, one, "get", "hash", "--to", file)
	wantContains(t, readText(t, file), fmt.Sprintf(`"field%d": "value %[1]d"`, many-1))
	out, _ = runReal(t, cli.ExitOK, one, "keys", "--long")
	wantContains(t, out, testtier.Pick("    38,891", "   108,891")+"  -                    list\n")

	if out, _ := runReal(t, cli.ExitOK, one, "gc-chunks"); out != "no orphaned blocks\n" || internalKeys(t, one[0]) == 0 {
		t.Errorf("gc-chunks: %s", out)
	}
	runReal(t, cli.ExitOK, one, "import", dump)
	runReal(t, cli.ExitOK, one, "put", "list", "plain")
	runReal(t, cli.ExitOK, one, "mput", "hash=plain", "set=plain")
	runReal(t, cli.ExitOK, one, "del", "ranks")
	if n := internalKeys(t, one[0]); n != 0 {
		t.Errorf("%d pages are left", n)
	}
}

// TestLongCollections: files of all kinds may have collections that are larger than a value, at once or bit by bit.
// Plain values may not.
func TestLongCollections(t *testing.T) {
	testtier.FullOnly(t)
	var log, elements, words strings.Builder
	for i := range testtier.Pick(5_000, 50_000) {
		fmt.Fprintf(&log, "RPUSH k e%d\nHSET h f%d e%d\n", i, i, i)
	}
	for i := range testtier.Pick(65, 80) { // 6.5 MB is just over the longest line that a plain value of 1 MiB can need
		fmt.Fprintf(&elements, `,"%0100000d"`, i)
		fmt.Fprintf(&words, " %0100000d", i)
	}
	list := "[" + elements.String()[1:] + "]"
	for name, test := range map[string]struct {
		file  string
		pairs int64
	}{
		"append-only file":   {string(protocol(t, log.String())), 2},
		"one command":        {string(protocol(t, "RPUSH k"+words.String())), 1},
		"line for redis-cli": {"SET a b\nRPUSH k" + words.String() + "\n", 2},
		"line":               {`{"key":"k","value":` + list + `,"form":"list"}` + "\n", 1},
		"document":           {`[{"key":"k","value":` + list + `,"form":"list"}]`, 1},
		"dump":               {`{"k":` + list + `}`, 1},
		"typed dump":         {`[{"key":"k","type":"list","ttl":-1,"value":` + list + `}]`, 1},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "file")
			writeText(t, path, test.file)
			var got dryRunJSON
			if err := json.Unmarshal([]byte(newWorld().must(t, "import", path, "--dry-run", "-o", "json")), &got); err != nil || got.Pairs != test.pairs || len(got.LeftOut) > 0 {
				t.Errorf("%d pairs, left out %v, %v", got.Pairs, got.LeftOut, err)
			}
			// A dry run assumes the highest default limits, so it does not reach that length.
			r, err := format.Open(strings.NewReader(test.file), format.Auto, lowestDefaults().readOptions(nil))
			if err == nil {
				err = r.Each(func(e format.Entry) error { return e.Err })
			}
			if err != nil {
				t.Errorf("with the lowest limits: %v", err)
			}
		})
	}
	path := filepath.Join(t.TempDir(), "file")
	writeText(t, path, `{"key":"k","value":"`+strings.Repeat("v", defaultLimits().valueBytes+1)+`"}`+"\n")
	if code := newWorld().chord(t, "import", path, "--dry-run"); code != cli.ExitUsage {
		t.Errorf("a plain value above the limit: exit code %d", code)
	}
}

// corruptWorld returns a ring with 500 plain keys, an intact paged list, and the paged lists "torn-0" to "torn-9",
// whose pages are missing. whole is the export of everything but the torn lists.
func corruptWorld(t *testing.T) (w *world, whole string) {
	t.Helper()
	w, _ = brokenWorld(t)
	w.ring.hello.MaxValueBytes = 8 << 10 // so that a list does not fit in its own record
	list := `"form":"list","value":[` + strings.Repeat(`"`+strings.Repeat("x", 1000)+`",`, 100) + `"last"]}`
	put := func(key string) {
		w.stdin = strings.NewReader(fmt.Sprintf(`{"key":%q,%s`, key, list))
		w.must(t, "import", "-")
	}
	put("intact")
	whole = w.must(t, "export")
	intact := maps.Clone(w.ring.records)
	for i := range 10 {
		put(fmt.Sprint("torn-", i))
	}
	maps.DeleteFunc(w.ring.records, func(key string, _ node.Record) bool {
		_, keep := intact[key]
		return !keep && chunk.Internal([]byte(key))
	})
	return w, whole
}

// An export writes every readable key and lists the corrupt ones, even those that it met before an interruption.
func TestExportSkipsCorruptCollections(t *testing.T) {
	w, whole := corruptWorld(t)
	wantIncomplete := func(args ...string) {
		t.Helper()
		if code := w.chord(t, args...); code != cli.ExitOther {
			t.Errorf("%q: exit code %d, want %d", args, code, cli.ExitOther)
		}
		wantContains(t, w.err.String(), "skipped 10 corrupt collections:", "#damaged-collections")
		for i := range 10 {
			wantContains(t, w.err.String(), fmt.Sprint("torn-", i))
		}
	}
	for _, args := range [][]string{{"export"}, {"export", "-q"}, {"export", "-o", "json"}} {
		if wantIncomplete(args...); w.out.String() != whole {
			t.Errorf("%q wrote %d bytes, want %d", args, w.out.Len(), len(whole))
		}
	}

	path := filepath.Join(t.TempDir(), "dump")
	w.ring.fail = func(op node.Op, _ int) error {
		if string(op.Key) == "intact" {
			return errors.New("the ring is gone")
		}
		return nil
	}
	w.chord(t, "export", path)
	wantContains(t, readText(t, path+".checkpoint"), `"corrupt":[`)
	w.ring.fail = nil
	wantIncomplete("export", path, "--resume")
	wantWhole(t, path, whole)
}

// A corrupt collection does not end a long listing. An intact one is listed with the size of all its elements.
func TestKeysListsCorruptCollections(t *testing.T) {
	w, _ := corruptWorld(t)
	out := w.must(t, "keys", "--long")
	if got, want := strings.Count(out, "\n"), 511; got != want {
		t.Errorf("got %d keys, want %d", got, want)
	}
	wantContains(t, squeeze(out), " - - torn-3 ", "100,206 - intact")
}

// The check behind chord doctor finds exactly the corrupt collections.
func TestFindCorruptCollections(t *testing.T) {
	w, _ := corruptWorld(t)
	keys, _, err := corruptCollections(t.Context(), w.ring)
	if err != nil || len(keys) != 10 {
		t.Fatalf("got %q, %v; want 10 keys", keys, err)
	}
	report := doctor.Examine(doctor.View{Corrupt: keys})
	if report.Severity != doctor.Now || len(report.Findings) != 1 {
		t.Fatalf("got %+v, want one urgent finding", report)
	}
	for i := range 10 {
		wantContains(t, report.Findings[0].Why, fmt.Sprintf(`"torn-%d"`, i))
	}
}
