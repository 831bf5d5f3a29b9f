package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// exits runs a command that must end with the given exit code, and returns all of its output.
func (w *world) exits(t *testing.T, want int, stdin string, args ...string) string {
	t.Helper()
	w.stdin = strings.NewReader(stdin)
	if got := w.chord(t, args...); got != want {
		t.Errorf("%q: exit code: got %d, want %d\n%s", args, got, want, &w.err)
	}
	return w.out.String() + w.err.String()
}

func TestScriptingSession(t *testing.T) {
	w := currentWorld(t)
	for _, step := range []struct {
		line, stdin string
		exit        int
		want        string
	}{
		{`put --literal a\b -`, "input", 0, ""},
		{`cas --literal a\b - -`, "input", 0, ""},
		{`append --literal a\b @x`, "", 0, ""},
		{`prepend --literal a\b \-`, "", 0, ""},
		{`get a\b`, "", 0, `\--@x`},
		{`get a\\b`, "", cli.ExitNotFound, "use -0"},
		{`del a\\b`, "", cli.ExitNotFound, "use -0"},
		{"mget -", `a\\b`, cli.ExitNotFound, "use -0"},
		{"keys *", "", 0, "not a pattern"},
		{"del --prefix a*", "", 0, "not a pattern"},
		{"put k -----BEGIN", "", cli.ExitUsage, `Put "--" before`},
		{"put mail @bob", "", cli.ExitUsage, "add --literal"},
		{"append mail @bob", "", cli.ExitUsage, "add --literal"},
		{"del -", "j/1\n", cli.ExitNotFound, "only with -0"},
		{"mget -", "j/1\x00j/2\x00", cli.ExitNotFound, "add -0"},
		{"mdel -", "j/1\x00j/2\x00", cli.ExitNotFound, "add -0"},
		{"mget -", strings.Repeat("j/1\x00", 4<<20), cli.ExitUsage, "add -0"},
		{"get --prefix=j/", "", cli.ExitUsage, "chord get --prefix j/"},
		{"del --prefix=j/", "", cli.ExitUsage, "chord del --prefix j/"},
		{"keys --prefix j/", "", cli.ExitUsage, "chord keys PREFIX"},
		{"lock name ls -l", "", cli.ExitUsage, `Put "--" before the command`},
		{"lock name ls --all", "", cli.ExitUsage, `Put "--" before the command`},
		{"lock name --leas 5s -- ls", "", cli.ExitUsage, "Did you mean --lease?"},

		{"del --prefix ", "", cli.ExitUsage, "prefix is empty"},
		{"del --db 3 --prefix ", "", cli.ExitUsage, "the same --server and --db"},
		{"del --prefix a b", "", cli.ExitUsage, "several keys"},
		{`del a\b --dry-run`, "", cli.ExitUsage, "requires --prefix"},
		{`del a\b c --if-version 1.0-1`, "", cli.ExitUsage, "single key"},
		{`del a\b `, "", cli.ExitUsage, "empty"},
		{`del -0 a\b`, "", cli.ExitUsage, "only argument"},
		{"del -0 -", "a\\b\n", cli.ExitUsage, "newline"},
		{"del -0 -", strings.Repeat("a", 100_000), cli.ExitUsage, "too long"},
		{"del -0 -", `a\b`, cli.ExitUsage, "truncated"},
		{"mget -0 -", `a\b`, 0, "@x"},
		{"del -", `a\b`, cli.ExitNotFound, `"-": not found`},
		{"keys -0 --long", "", cli.ExitUsage, "cannot be used"},

		{"put --key-hex 610062 v", "", 0, ""},
		{"keys -0", "", cli.ExitOther, "a\\b\x00chord: keys: omitted 1 key"},
		{"put - v", "", 0, ""},
		{`del - a\b missing`, "", cli.ExitNotFound, "del: 1 of 3 keys not found"},
		{"put --db 3 \x1f\x8b\x08 gzip", "", 0, ""},
		{"mget --db 3 -0 -", "\x1f\x8b\x08\x00", 0, "\tgzip\n"},
		{"put --key-hex 2020 spaces", "", 0, ""},
		{"mget - --format tsv", "  \n", 0, "spaces"},

		{"lock name true", "", cli.ExitUsage, `"--"`},
		{"lock name --lease 10ms -- true", "", cli.ExitUsage, "--lease"},
		{"lock name -- ./no-such-program", "", exitNoCommand, "no-such-program"},
	} {
		wantContains(t, w.exits(t, step.exit, step.stdin, strings.Split(step.line, " ")...), step.want)
	}
}

func TestStrictImport(t *testing.T) {
	const (
		harmless = `{"key":"a","value":"v"}` + "\n" + `{"key":"old","value":"v","expires":"2001-01-01T00:00:00Z"}` + "\n"
		lossy    = harmless + `{"key":"b","value":"v","owner":"me"}` + "\n"
	)
	w, file := newWorld(), saved(t, "in.jsonl", []byte(lossy))
	wantContains(t, w.exits(t, cli.ExitOther, "", "import", file, "--strict"), `leave out: field "owner" (1)`)
	w.exits(t, cli.ExitOther, "", "import", file, "--strict", "--dry-run")
	w.exits(t, cli.ExitUsage, "", "import", file, "--strict", "--skip-bad")
	w.exits(t, cli.ExitNotFound, "", "get", "a")
	wantContains(t, w.exits(t, cli.ExitOther, lossy, "import", "-", "--strict"), "line 3")
	w.exits(t, cli.ExitOK, harmless, "import", "-", "--strict")
	w.must(t, "import", file)

	const page = `{"header":{},"kvs":[{"key":"YQ==","value":"MQ=="}],"more":%t,"count":%d}`
	first, last := fmt.Sprintf(page, true, 2), fmt.Sprintf(page, false, 1)
	wantContains(t, w.exits(t, cli.ExitOther, "", "import", saved(t, "etcd.json", []byte(first)), "--strict"), "a limit has cut off")
	w.exits(t, cli.ExitOK, first, "import", "-")
	w.exits(t, cli.ExitOK, first+last, "import", "-", "--strict")
	w.exits(t, cli.ExitOther, fmt.Sprintf(page, true, 500)+last, "import", "-", "--strict")
}

// A failed producer leaves nothing in a pipe, or the beginning of a value.
func TestStrictImportOfCutInput(t *testing.T) {
	const cut = "a\t1\nk\tval"
	w, file := newWorld(), saved(t, "in.tsv", []byte(cut))
	w.must(t, "put", "k", "live")
	wantContains(t, w.exits(t, cli.ExitOther, "", "import", "-", "--strict"), "standard input is empty")
	w.exits(t, cli.ExitOther, "", "import", saved(t, "empty", nil), "--strict", "--dry-run")
	w.exits(t, cli.ExitUsage, "", "import", file, "--strict", "--dry-run")
	wantContains(t, w.exits(t, cli.ExitUsage, "", "import", file, "--strict"), "line 2", "may be truncated", "Nothing was sent")
	if got := w.exits(t, cli.ExitUsage, cut, "import", "-", "--strict"); strings.Contains(got, "--skip-bad") || strings.Contains(got, "--resume") {
		t.Errorf("the hint names a flag that would be refused: %q", got)
	}
	if got := w.must(t, "get", "k"); got != "live" {
		t.Errorf("got %q, want the live value", got)
	}
	for _, whole := range []string{cut + "\n", "key,value\nk,v", `{"key":"k","value":"v"}`} {
		w.exits(t, cli.ExitOK, whole, "import", "-", "--strict")
	}
	w.exits(t, cli.ExitOK, "", "import", "-")
	w.must(t, "import", file)
}

// A chunked value that lacks any of its blocks must not replace a live value.
func TestStrictImportOfChunkedValues(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startLab(t, 1)
		old := strings.Repeat("x", 300_000)
		r.chord(0, old, "put", "k", "-", "--chunked")
		lines := slices.Collect(strings.Lines(r.chord(0, "", "export", "--prefix", "k", "--quiet")))
		slices.Reverse(lines) // the manifest comes first, and the record of the upload last
		r.chord(0, "live", "put", "k", "-")
		wantValue := func(want string) {
			t.Helper()
			if got := r.chord(0, "", "get", "k"); got != want {
				t.Fatalf("got %.20q, want %.20q", got, want)
			}
		}
		for n := 1; n < len(lines); n++ {
			wantContains(t, r.chord(cli.ExitOther, strings.Join(lines[:n], ""), "import", "-", "--strict"), "1 failed", "Correct the errors")
			wantValue("live")
		}
		r.chord(0, strings.Join(lines, ""), "import", "-", "--strict")
		wantValue(old)
		r.chord(0, lines[0], "import", "-", "--strict") // the ring has the blocks
		wantValue(old)
		r.chord(0, strings.Join(lines, "")+`{"key":"k","value":"later"}`+"\n", "import", "-", "--strict")
		wantValue("later")
	})
}

// An interrupted import must leave a manifest that it has held back to --resume.
func TestHeldManifestIsResumed(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	im := newImporter(importConfig{strict: true, limits: limits{keyBytes: 10, valueBytes: 10}}, importCheckpoint{}, nil, nil)
	err := im.run(ctx, func(emit func(format.Entry) error) error {
		defer cancel()
		return emit(format.Entry{Number: 1, Pair: format.Pair{Key: []byte("k"), Manifest: true}})
	})
	if redo := im.checkpoint().Redo; !errors.Is(err, context.Canceled) || len(redo) != 1 || redo[0].Line != 1 {
		t.Errorf("got error %v, and the lines %v to resume", err, redo)
	}
}

func TestStrictBackup(t *testing.T) {
	w := newWorld()
	w.ring.members = testMembers()
	w.must(t, "backup", "/mnt/a", "--strict")
	w.admin.backupWarning = "it is catching up"
	w.must(t, "backup", "/mnt/a")
	for _, flag := range []string{"--quiet", "--all", "-ojson"} {
		wantContains(t, w.exits(t, cli.ExitOther, "", "backup", "/mnt/a", "--strict", flag), "catching up", "not up to date")
	}

	// The ring stops listing a server long before it replaces its replicas.
	w.admin.backupWarning = ""
	w.admin.status.Replication = &chordv1.ReplicationStatus{Behind: []*chordv1.ReplicaLag{{Addr: "127.0.0.1:7430", State: "down"}}}
	wantContains(t, w.exits(t, cli.ExitOK, "", "backup", "/mnt/a", "--all"), "127.0.0.1:7430 is down")
	wantContains(t, w.exits(t, cli.ExitOther, "", "backup", "/mnt/a", "--all", "--strict", "-ojson"), "127.0.0.1:7430 is down", "1 of 4 servers")
}

func TestLockAdvice(t *testing.T) {
	f := explain(node.ErrConsistency)
	(&app{command: "lock"}).adviseLock(f)
	wantContains(t, f.Hint, "A lock needs a quorum")
}

func TestLockRisks(t *testing.T) { memnet.Bubble(t, testLockRisks) }

func testLockRisks(t *testing.T) {
	onDisk := func(sync string) func(*host.Config) {
		return func(c *host.Config) { c.Store, c.Data, c.Sync = host.StorePebble, t.TempDir(), sync }
	}
	for want, edit := range map[string]func(*host.Config){
		"":               onDisk("always"),
		"--sync never":   onDisk("never"),
		"--store memory": func(c *host.Config) { c.Evict = []string{"1=1MiB", "0=1MiB,noeviction"} },
		"evicts":         func(c *host.Config) { c.Evict = []string{"1=1MiB", "0=1MiB"} },
		"--write-quorum": func(c *host.Config) { c.WriteQuorum = 1 },
		"--forget-dead":  func(c *host.Config) { c.ForgetDead = time.Minute },
		"--peer-to-peer": func(c *host.Config) { c.PeerToPeer, c.ForgetDead = true, time.Minute },
	} {
		c, err := rpc.NewClient(rpc.DefaultClientConfig(startLab(t, 1, edit).addrs[0].addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		hello, err := c.Hello(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if got := new(app).lockRisk(t.Context(), c, hello); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
