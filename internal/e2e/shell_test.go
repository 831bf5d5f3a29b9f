package e2e

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
)

// bashScript prepares a script that runs in dir, and whose chord command uses the given servers.
func bashScript(t *testing.T, dir string, ring []*chordd, script string) *exec.Cmd {
	t.Helper()
	if _, err := exec.LookPath("bash"); err != nil || runtime.GOOS == "windows" {
		t.Skip("needs Bash on Unix")
	}
	var addrs []string
	for _, d := range ring {
		addrs = append(addrs, d.listen)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience(time.Minute))
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.WaitDelay = dir, patience(5*time.Second)
	cmd.Env = append(environment(), "LC_ALL=C", "PATH="+binDir+":"+os.Getenv("PATH"),
		"CHORD_SERVER="+strings.Join(addrs, ","), "CHORD_TIMEOUT="+patience(5*time.Second).String())
	return cmd
}

// awkward lists text that means something to a shell, to the flag parser, or to one of chord's file formats.
var awkward = []string{
	"-", "--", "-0", "--help", "-----BEGIN", "@", "@pairs", `\@`, `\-`, `\`, `\n`, `\x41`, `App\Models`, "\n", "\r\n", "\r", "\t", " ",
	"*", "'", `"`, "$HOME", "${x}", "{tag}", "=", ",", "#", "null", "é", "\xff\xfe", "\uFEFF", "\x1f\x8b\x08", "\x1b[2J",
}

// Any key and value that a shell variable can hold survives the commands that the manual recommends for scripts.
func TestAwkwardDataSurvivesAShell(t *testing.T) {
	fullTier(t)
	r, pairs := rand.New(rand.NewPCG(testSeed(t), 0)), make(map[string]string)
	text := func(parts int) (s string) {
		for range parts {
			s += awkward[r.IntN(len(awkward))]
		}
		return s
	}
	for i, j := range r.Perm(len(awkward)) {
		pairs[text(2+r.IntN(3))] = text(r.IntN(4))
		pairs[awkward[i]] = awkward[j]
	}
	var input []byte
	for _, key := range slices.Sorted(maps.Keys(pairs)) {
		input = fmt.Appendf(input, "%s\x00%s\x00", key, pairs[key])
	}
	dir, ring := t.TempDir(), startRing(t, 1)
	if err := os.WriteFile(filepath.Join(dir, "pairs"), input, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := bashScript(t, dir, ring, `
		while IFS= read -rd '' key && IFS= read -rd '' value; do
			chord put -q --db 1 --literal -- "$key" "$value"
		done <pairs
		chord keys -0 --db 1 | chord mget -0 --db 1 - | chord import - --strict --format tsv --db 2
		chord export --db 2 | chord import - --strict --db 3
		chord get --prefix '' --db 3 -o json | chord import - --strict

		chord keys -0 --db 1 | chord del -0 --db 1 -
		chord keys -0 --db 2 | xargs -0 chord del --db 2 --
		chord keys -0 --db 3 | while IFS= read -rd '' key; do chord del -q --db 3 --prefix -- "$key"; done
	`).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	c := goClient(t, ring[0].listen)
	for key, want := range pairs {
		got, err := c.Get(t.Context(), []byte(key), node.LevelQuorum)
		if err != nil || !got.Found || string(got.Value) != want {
			t.Errorf("%q: got %q (found: %v, error: %v), want %q", key, got.Value, got.Found, err, want)
		}
	}
	if got := strings.Count(mustChord(t, "export", "--server", ring[0].listen), "\n"); got != len(pairs) {
		t.Errorf("all databases together have %d keys, want %d", got, len(pairs))
	}
}
