package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
)

// Package tools/doors loads exported snapshots into Redis and Valkey.

func TestExportRDBRoundTrip(t *testing.T) {
	from, to := newBulkWorld(t), newBulkWorld(t)
	fillAwkward(t, from.ring)
	to.stdin = strings.NewReader(from.must(t, "export", "--format", "rdb"))
	to.must(t, "import", "-")
	wantSameRecords(t, to.ring, from.ring)
}

func TestExportRDBDatabases(t *testing.T) {
	from := newBulkWorld(t)
	for _, key := range []string{"zero", keyspace.DatabasePrefix(3) + "three", keyspace.DatabasePrefix(19) + "single", keyspace.Reserved + "internal"} {
		if _, err := from.ring.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte("v")}); err != nil {
			t.Fatal(err)
		}
	}
	ordinary := []string{"zero", keyspace.DatabasePrefix(3) + "three"}
	for _, test := range []struct {
		flag string
		exit int
		want []string
	}{
		{"--force", cli.ExitOther, ordinary},
		{"--single-shard=false", cli.ExitOK, ordinary},
		{"--single-shard", cli.ExitOK, []string{keyspace.DatabasePrefix(3) + "single"}},
		{"--db=3", cli.ExitOK, []string{"three"}},
	} {
		path := filepath.Join(t.TempDir(), "dump.rdb")
		if code := from.chord(t, "export", path, test.flag); code != test.exit {
			t.Errorf("%s: got exit code %d, want %d", test.flag, code, test.exit)
		}
		if test.exit != cli.ExitOK {
			wantContains(t, from.err.String(), "skipped 1 key in single-shard databases")
		}
		to := newBulkWorld(t)
		to.must(t, "import", path)
		for _, key := range test.want {
			if _, ok := to.ring.records[key]; !ok || len(to.ring.records) != len(test.want) {
				t.Errorf("%s: got %d keys, want %q", test.flag, len(to.ring.records), test.want)
			}
		}
	}
}

// A failed export leaves no file, keeps an existing one, and writes nothing to a pipe that could be loaded.
func TestExportRDBFailure(t *testing.T) {
	w, _ := brokenWorld(t)
	dir := t.TempDir()
	path := filepath.Join(dir, "dump.rdb")
	w.breakOff(t, "export", path)
	if files, err := os.ReadDir(dir); err != nil || len(files) != 0 {
		t.Errorf("files after a failure: %v, %v", files, err)
	}
	writeText(t, path, "the good dump")
	w.breakOff(t, "export", path, "--force")
	for _, args := range [][]string{
		{path}, {path, "--resume"}, {path, "--force", "--listpacks=x"}, {path, "--force", "--db=1", "--single-shard"}, {"--single-shard"},
	} {
		if code := w.chord(t, append([]string{"export"}, args...)...); code != cli.ExitUsage {
			t.Errorf("%q: got exit code %d, want %d", args, code, cli.ExitUsage)
		}
	}
	wantWhole(t, path, "the good dump")
	w.env["CHORD_SINGLE_SHARD"] = "false" // for imports; it must not break an export in another format
	w.must(t, "export")

	for i := range 500 { // enough to fill the output buffer before the failure
		put := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key-", i), Value: []byte(strings.Repeat("v", exportBuffer/100))}
		if _, err := w.ring.Do(t.Context(), put); err != nil {
			t.Fatal(err)
		}
	}
	w.breakOff(t, "export", "--format", "rdb")
	to := newBulkWorld(t)
	to.stdin = strings.NewReader(w.out.String())
	if code := to.chord(t, "import", "-"); w.out.Len() == 0 || code == cli.ExitOK || len(to.ring.records) > 0 {
		t.Errorf("import of %d bytes: exit code %d, %d keys", w.out.Len(), code, len(to.ring.records))
	}
}
