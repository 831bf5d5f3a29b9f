package e2e

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

var seedFlag = flag.Uint64("nemesis.seed", 0, "seed of the tests' random choices, to repeat a run; 0 draws a new one")

// testSeed returns and logs the seed for all random choices of a test.
func testSeed(t *testing.T) uint64 {
	t.Helper()
	seed := cmp.Or(*seedFlag, rand.Uint64())
	t.Logf("repeat with -nemesis.seed %d", seed)
	return seed
}

// patience returns the timeout for something that takes up to d on an idle machine. A timeout only ends a test that
// hangs. It is not an assertion about speed, so it leaves a wide margin for a busy machine.
func patience(d time.Duration) time.Duration {
	if testtier.Long() {
		return 10 * d
	}
	return 3 * d
}

// binDir is where the binaries under test are, once build has made them.
var binDir string

func TestMain(m *testing.M) {
	flag.Parse()
	chosen := false
	flag.Visit(func(f *flag.Flag) { chosen = chosen || f.Name == "test.parallel" })
	if !chosen { // tests that are parallel wait most of the time
		_ = flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0)))
	}
	dir, err := os.MkdirTemp("", "chord-e2e-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	binDir = dir
	code := m.Run()
	os.RemoveAll(dir)
	os.Exit(code)
}

var build = sync.OnceValue(func() error {
	// Debug information slows down the linker, and git refuses to describe a repository that another user owns.
	cmd := exec.Command("go", "build", "-race=false", "-ldflags=-w", "-buildvcs=false",
		"-o", binDir+string(filepath.Separator), "./cmd/chordd", "./cmd/chord")
	cmd.Dir = filepath.Join("..", "..")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return nil
})

// fullTier begins a test that runs only in the full tier.
func fullTier(t *testing.T) {
	t.Helper()
	testtier.FullOnly(t)
	quickTier(t)
}

// quickTier begins a test that runs in every tier, and builds the programs.
func quickTier(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("starts processes")
	}
	if raced.Enabled && !testtier.Long() {
		t.Skip("starts processes, which the race detector does not see: run it without -race")
	}
	if err := build(); err != nil {
		t.Fatal(err)
	}
}

// environment is that of this process without what would configure the programs.
func environment() []string {
	var env []string
	for _, e := range os.Environ() {
		if !strings.HasPrefix(e, "CHORD_") && !strings.HasPrefix(e, "CHORDD_") {
			env = append(env, e)
		}
	}
	return append(env, "NO_COLOR=1", "CHORDD_CONFIG="+os.DevNull) // the machine may have a server of its own
}

// output is what a command that ended left behind.
type output struct {
	stdout, stderr string
	code           int
}

// chord runs the command line and returns what it printed and its exit code.
func chord(t *testing.T, args ...string) output {
	t.Helper()
	return chordWithin(t, nil, args...)
}

// chordWithin is chord where a command runs its arguments: see chordd.within.
func chordWithin(t *testing.T, within []string, args ...string) output {
	t.Helper()
	out, err := tryChord(t.Context(), within, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// tryChord is chordWithin for any goroutine. It fails if the command does not end in time or cannot be run.
func tryChord(ctx context.Context, within []string, args ...string) (output, error) {
	ctx, cancel := context.WithTimeout(ctx, patience(2*time.Minute))
	defer cancel()
	command := slices.Concat(within, []string{filepath.Join(binDir, "chord")}, args)
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Env = environment()
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err := cmd.Run()
	var exit *exec.ExitError
	if ctx.Err() != nil || err != nil && !errors.As(err, &exit) {
		return output{}, fmt.Errorf("chord %s: %w (%v)\n%s", strings.Join(args, " "), err, ctx.Err(), stderr.String())
	}
	return output{stdout.String(), stderr.String(), cmd.ProcessState.ExitCode()}, nil
}

// mustChord is chord for a command that has to succeed.
func mustChord(t *testing.T, args ...string) string {
	t.Helper()
	out := chord(t, args...)
	if out.code != 0 {
		t.Fatalf("chord %s: exit code %d\n%s", strings.Join(args, " "), out.code, out.stderr)
	}
	return out.stdout
}

// eventually waits until check returns nil, and fails with its last error when the time is up.
func eventually(t *testing.T, limit time.Duration, what string, check func() error) {
	t.Helper()
	start := time.Now()
	limit = patience(limit)
	for {
		err := check()
		if err == nil {
			t.Logf("%s after %v", what, time.Since(start).Round(time.Millisecond))
			return
		}
		if time.Since(start) > limit {
			t.Fatalf("not %s after %v: %v", what, limit, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
