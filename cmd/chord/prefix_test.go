package main

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// A prefix selects whole values of one database: their blocks and pages are exported and freed with them.
func TestPrefixCoversWholeValues(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		from, to := startLab(t, 1), startLab(t, 1)
		large := strings.Repeat("x", 600_000)
		from.chord(0, large, "put", "a/blocks", "-", "--chunked")
		from.chord(0, "other", "put", "b/blocks", "-", "--chunked")
		from.do("EVAL", pushMany, 1, "a/list")
		from.chord(0, "", "mput", "a/text=zero", "b/text=b")
		from.chord(0, "", "put", "a/text", "three", "--db", "3")

		wantContains(t, from.chord(0, "", "del", "--prefix", "--key-hex", "00"), "0 keys deleted")
		wantContains(t, from.chord(0, "", "del", "--prefix", "a/", "--dry-run"), "a/list\n", "3 keys would")
		wantContains(t, from.chord(cli.ExitPrecondition, "", "get", "--prefix", "a/", "-o", "json"), "CHUNKED", `x1000"`, `"zero"`)
		for _, format := range []string{"json", "rdb"} {
			to.chord(0, from.chord(0, "", "export", "--prefix", "a/", "--format", format), "import", "-", "--strict")
			time.Sleep(61 * time.Second)
			wantContains(t, to.chord(0, "", "gc-chunks", "--older-than", "1m"), "no orphaned")
			if to.chord(0, "", "get", "a/blocks") != large || to.do("LLEN", "a/list") != "1000" {
				t.Errorf("%s: the values differ", format)
			}
			wantContains(t, to.chord(0, "", "del", "--prefix", "a/"), "3 keys deleted")
			wantNoData(t, to)
		}
		wantContains(t, from.chord(0, "", "del", "--prefix", "a/", "--db", "3"), "1 key deleted")
		if got := from.chord(0, "", "get", "--prefix", "a/t"); got != "a/text\tzero\n" {
			t.Errorf("got %q", got)
		}
	})
}

func wantNoData(t *testing.T, r labRing) {
	t.Helper()
	c, err := rpc.NewClient(rpc.DefaultClientConfig(r.addrs[0].addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	err = c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Bare: true}, func(r node.Record) error {
		if keyspace.KindOf(r.Key) == keyspace.Setting {
			return nil
		}
		return fmt.Errorf("%q remains", r.Key)
	})
	if err != nil {
		t.Error(err)
	}
}

// A delete works page by page, stops at a failure, and can be repeated.
func TestDeletePrefixAfterFailure(t *testing.T) {
	w := newWorld()
	args := []string{"mput"}
	for i := range 2 * deletePage {
		args = append(args, fmt.Sprint("k", i, "=v"))
	}
	w.must(t, args...)
	first := strings.TrimSpace(w.must(t, "keys", "--limit", "1"))
	w.ring.fail = func(op node.Op, _ int) error {
		if op.Kind == node.OpDelete && string(op.Key) == first {
			return node.ErrNotReady
		}
		return nil
	}
	wantContains(t, w.exits(t, cli.ExitOther, "", "del", "--prefix", "k"), fmt.Sprint(deletePage-1, " keys deleted"), "not atomic")
	w.ring.fail = nil
	wantContains(t, w.must(t, "del", "--prefix", "k"), fmt.Sprint(deletePage+1, " keys deleted"))
}

func TestDeleteAcceptsMissingKeys(t *testing.T) {
	w := newWorld()
	for _, args := range [][]string{{"del", "a"}, {"del", "a", "k"}, {"mdel", "a", "k"}, {"del", "a", "-ojson"}, {"mdel", "a", "-ojson"}} {
		w.exits(t, cli.ExitNotFound, "", args...)
		w.must(t, "put", "k", "v")
		w.must(t, append(args, "--missing-ok")...)
		if _, remains := w.ring.records["k"]; remains == slices.Contains(args, "k") {
			t.Errorf("%v: k remains: %t", args, remains)
		}
	}
	w.ring.fail = func(node.Op, int) error { return node.ErrNotReady }
	w.exits(t, cli.ExitUnavailable, "", "del", "a", "--missing-ok")
}

func TestDeniedScanAdvisesNoRetry(t *testing.T) {
	w := newWorld()
	w.must(t, "put", "k", "v")
	w.ring.fail = func(node.Op, int) error { return fmt.Errorf("%w: %w", node.ErrConsistency, access.ErrDenied) }
	if got := w.exits(t, cli.ExitPermission, "", "export", "--prefix", "k"); strings.Contains(got, "--skip-unavailable") {
		t.Errorf("got %q", got)
	}
	if got := w.exits(t, cli.ExitPermission, "", "del", "--prefix", "k"); strings.Contains(got, "Repeat") {
		t.Errorf("got %q", got)
	}
}

func TestExportRefusesAnEmptyPrefix(t *testing.T) {
	w := newWorld()
	w.must(t, "put", "k", "v")
	wantContains(t, w.exits(t, cli.ExitUsage, "", "export", "--prefix", ""), "the value is empty")
}

func TestResumeNeedsTheSamePrefix(t *testing.T) {
	w, path := newWorld(), filepath.Join(t.TempDir(), "out.jsonl")
	w.must(t, "mput", "a1=v", "a2=v", "b=v")
	w.ring.fail = func(node.Op, int) error { return node.ErrNotReady }
	w.exits(t, cli.ExitUnavailable, "", "export", path, "--prefix", "a")
	w.ring.fail = nil
	wantContains(t, w.exits(t, cli.ExitUsage, "", "export", path, "--resume"), "--prefix differs")
	wantContains(t, w.must(t, "export", path, "--resume", "--prefix", "a"), "2 keys")
}

// These variables may be set for "chord watch" and "chord import".
func TestPrefixIgnoresEnvironment(t *testing.T) {
	w := newWorld()
	w.must(t, "mput", "a=1", "ab=2")
	w.env["CHORD_PREFIX"], w.env["CHORD_DRY_RUN"] = "true", "true"
	w.must(t, "del", "a")
	if got, want := w.must(t, "get", "ab")+w.must(t, "export", "--format", "tsv"), "2ab\t2\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
