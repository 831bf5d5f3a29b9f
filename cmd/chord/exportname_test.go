package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
)

func TestExportFormatFollowsTheName(t *testing.T) {
	w, dir := currentWorld(t), t.TempDir()
	w.must(t, "put", "k", "v")
	for name, want := range map[string]string{
		"dump.rdb.2026-12-29": "REDIS", "dump.RDB-1.tmp": "REDIS", "dump.tsv.1": "k\tv",
		"dump.rdb.jsonl": "{", "dump.rdbx": "{", "rdb": "{", "codes.zip.json": "{",
	} {
		path := filepath.Join(dir, name)
		w.must(t, "export", path)
		if got, err := os.ReadFile(path); err != nil || !strings.HasPrefix(string(got), want) {
			t.Errorf("%s: got %.20q, %v; want %q", name, got, err, want)
		}
		w.must(t, "import", path)
	}
	for name, want := range map[string]string{"dump.rdb.gz": "--format rdb | gzip", "dump.tsv.zst.1": "--format tsv | zstd", "dump.xz": "--format json | xz"} {
		if code := w.chord(t, "export", filepath.Join(dir, name)); code != cli.ExitUsage || !strings.Contains(w.err.String(), want) {
			t.Errorf("%s: exit code %d: %s", name, code, &w.err)
		}
	}
}
