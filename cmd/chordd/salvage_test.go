package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node/store"
)

func TestSalvage(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	records := filepath.Join(data, "records")
	want := func(code int, text string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		got := run(t.Context(), environment{args: args, stdout: &out, stderr: &out})
		if got != code || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			t.Fatalf("%v: got exit code %d and %q, want %d and %q", args, got, &out, code, text)
		}
	}
	d := startChild(t, alone(t, "--data", data)...)
	put(t, d.ready(t)["advertise"], "hello", "world")
	want(cli.ExitOther, "in use", "salvage", records)
	d.stop(t)
	want(cli.ExitOther, "not a store", "salvage", data)
	want(cli.ExitOther, "nothing was changed", "salvage", records)
	markers, _ := filepath.Glob(filepath.Join(records, "marker.manifest.*"))
	if err := os.Remove(markers[0]); err != nil {
		t.Fatal(err)
	}
	want(cli.ExitOther, "chordd salvage", "inspect", data)
	for moved, code := range map[string]int{filepath.Join(t.TempDir(), "moved"): cli.ExitOther, records + ".old": cli.ExitOK} {
		if err := os.CopyFS(moved, os.DirFS(records)); err != nil {
			t.Fatal(err)
		}
		want(code, "move the store back", "salvage", moved)
	}
	want(cli.ExitOK, "Records kept: 1.", "salvage", records)
	want(cli.ExitOK, "matches the records", "inspect", data)
	tables, _ := filepath.Glob(filepath.Join(records, "*.sst"))
	if err := os.Truncate(tables[0], 100); err != nil {
		t.Fatal(err)
	}
	want(cli.ExitOK, filepath.Base(tables[0])+" is unreadable, so the whole file was skipped.", "salvage", records)
	if got := describeSalvage(records, store.Salvaged{}); !strings.Contains(got, "salvage a majority") {
		t.Errorf("got %q, want a warning about salvaging a majority", got)
	}
}
