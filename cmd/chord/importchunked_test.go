package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// A renamed prefix has all its values, also after the originals are deleted, and also in another ring.
func TestImportCopiesPrefix(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		from, other := startLab(t, 1), startLab(t, 1)
		large := strings.Repeat("x", 300_000)
		from.chord(0, large, "put", "qa/blocks", "-", "--chunked")
		from.chord(0, "", "put", "qa/empty", "-", "--chunked")
		from.chord(0, "replaced", "put", "dev/blocks", "-", "--chunked")
		from.chord(0, "", "put", "qa/text", "v", "--ttl", "1h")
		from.do("EVAL", pushMany, 1, "qa/list")
		from.do("XADD", "qa/stream", "1-1", "f", "v")
		from.do("XADD", "dev/stream", "2-2", "replaced", "v")
		dump := from.chord(0, "", "export", "--prefix", "qa/", "--quiet")

		from.chord(0, dump, "import", "-", "--strict", "--rename-prefix", "qa/=dev/")
		wantContains(t, from.chord(0, "", "del", "--prefix", "qa/"), "5 keys deleted")
		other.chord(0, strings.ReplaceAll(dump, `{"key":"qa/`, `{"key":"dev/`), "import", "-")
		time.Sleep(61 * time.Second)
		for _, r := range []labRing{from, other} {
			r.chord(0, "", "gc-chunks", "--older-than", "1m", "--yes")
			got := []string{r.chord(0, "", "get", "dev/blocks"), r.chord(0, "", "get", "dev/empty"), r.do("LLEN", "dev/list"), r.do("XLEN", "dev/stream"), r.do("PERSIST", "dev/text")}
			if want := []string{large, "", "1000", "1", "1"}; !slices.Equal(got, want) {
				t.Errorf("got %.20q, want %.20q", got, want)
			}
			wantContains(t, r.chord(0, "", "del", "--prefix", "dev/"), "5 keys deleted")
			wantNoData(t, r)
		}
	})
}

func TestRenamePrefix(t *testing.T) {
	w := currentWorld(t)
	w.exits(t, cli.ExitOK, "a/1\tv\nb/a/\tv\n", "import", "-", "--rename-prefix", "a/=")
	w.wantKeys(t, "1", "b/a/")
	w.exits(t, cli.ExitOK, "k\tv\n", "import", "-", "--rename-prefix", "=new/", "--db", "3")
	w.wantValue(t, 3, "new/k", "v")
	for _, bad := range []string{"a", "a=b=c", "a=", "a=\x00chord.block\x00"} {
		w.exits(t, cli.ExitUsage, "a\tv\n", "import", "-", "--rename-prefix", bad)
	}
}

// Whatever a filter does to an export, an import without --strict leaves the ring's values readable.
func TestImportNeverCorrupts(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startLab(t, 1)
		r.chord(0, "contents", "put", "k", "-", "--chunked")
		dump := r.chord(0, "", "export", "--prefix", "k", "--quiet")
		lines := slices.Collect(strings.Lines(dump))
		parts, manifest := strings.Join(lines[:len(lines)-1], ""), lines[len(lines)-1]
		wantValue := func(key, want string) {
			t.Helper()
			if got := r.chord(0, "", "get", key); got != want {
				t.Fatalf("%s: got %.20q, want %.20q", key, got, want)
			}
		}
		r.chord(cli.ExitUsage, strings.Replace(dump, "contents", "modified", 1), "import", "-")
		r.chord(cli.ExitUsage, strings.ReplaceAll(parts, "}\n", `,"expires":"2100-01-01T00:00:00Z"}`+"\n"), "import", "-")
		wantValue("k", "contents")

		r.chord(0, "live", "put", "k", "-")
		r.chord(0, "live", "put", "k2", "-")
		for missing := range len(lines) - 1 {
			rest := strings.Join(slices.Delete(slices.Clone(lines), missing, missing+1), "")
			r.chord(cli.ExitOther, rest, "import", "-")
			r.chord(cli.ExitOther, rest, "import", "-", "--rename-prefix", "k=k2")
			r.chord(cli.ExitOther, rest, "import", "-", "--rename-prefix", "k=k3")
			time.Sleep(61 * time.Second)
			r.chord(0, "", "gc-chunks", "--older-than", "1m", "--yes")
		}
		r.chord(cli.ExitOther, `{"key":"k","form":"hash","value":"{\"f\":\"v\"}"}`, "import", "-")
		wantValue("k", "live")
		wantValue("k2", "live")

		// The parts of a split file may come in any order, and a program may have its own encoding of a list.
		r.chord(0, "", "del", "k")
		for range 2 {
			r.chord(0, manifest, "import", "-")
		}
		w := currentWorld(t)
		w.exits(t, cli.ExitOK, manifest, "import", "-")
		wantContains(t, w.err.String(), "may be unreadable")
		r.chord(0, parts, "import", "-")
		wantValue("k", "contents")
		r.chord(0, `{"key":"own","form":"list","value":"a"}`+"\n"+`{"key":"own","form":"list","value":"b"}`, "import", "-")
	})
}
