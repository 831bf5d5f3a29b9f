package readme

import (
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/posix"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// inNamespace is set in the environment once the test runs in its own network namespace.
const inNamespace = "CHORD_README_NAMESPACE"

// patience bounds one block. It is long enough for a build with a cold cache on a busy machine, so only a block that
// hangs reaches it.
const patience = 8 * time.Minute

// TestCommands runs the commands of the README and the tutorial in order, in a copy of the repository.
// Their ports are fixed, so the test moves into a new network namespace if it has the permission. Otherwise the ports
// must be free.
func TestCommands(t *testing.T) {
	testtier.FullOnly(t)
	if os.Getenv(inNamespace) == "" && exec.Command("unshare", "--net", "ip", "link", "set", "lo", "up").Run() == nil {
		cmd := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", `ip link set lo up && exec "$0" -test.run '^TestCommands$' -test.v`, os.Args[0])
		cmd.Env = append(os.Environ(), inNamespace+"=yes")
		out, err := cmd.CombinedOutput()
		t.Logf("in a network namespace:\n%s", out)
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	dir, installed := copyRepository(t), t.TempDir()
	t.Setenv("GOBIN", installed)
	t.Setenv("PATH", installed+string(os.PathListSeparator)+os.Getenv("PATH"))
	// The tutorial runs while the README's rings are still up, which shows that a reader need not stop them.
	for _, page := range []string{"README.md", "docs/tutorial.md"} {
		runPage(t, dir, page)
	}
}

func runPage(t *testing.T, dir, page string) {
	t.Helper()
	blocks := parseBlocks(readText(t, filepath.Join(root, page)))
	if len(blocks) < 5 {
		t.Errorf("%s has only %d marked blocks", page, len(blocks))
	}
	var printed string // by the previous block
	for _, b := range blocks {
		url, background := strings.CutPrefix(b.mark, "run: background until ")
		flags, scaled := strings.CutPrefix(b.mark, "run: scaled down by ")
		switch {
		case background:
			startShell(t, dir, b.text).waitFor(t, url)
		case scaled && !testtier.Long():
			printed = startShell(t, dir, strings.TrimSpace(b.text)+" "+flags).wait(t)
		case scaled || b.mark == "run":
			printed = startShell(t, dir, b.text).wait(t)
		case b.mark == "output":
			if !strings.HasSuffix(strings.TrimSpace(printed), strings.TrimSpace(b.text)) {
				t.Errorf("%s says that the commands print\n%s\nbut they printed\n%s", page, b.text, printed)
			}
		case b.mark == "output: sample":
			if missing := missingLines(b.text, printed); missing != nil {
				t.Errorf("%s shows the lines %q, but the commands printed\n%s", page, missing, printed)
			}
		default:
			t.Errorf("%s: unknown mark %q", page, b.mark)
		}
	}
}

// shell is a Bash process that runs one block.
type shell struct {
	script string
	output string // a file, because processes that the block leaves running would keep a pipe open
	ended  chan error
}

// startShell runs a script in dir, in a process group that is killed when the test ends.
func startShell(t *testing.T, dir, script string) *shell {
	t.Helper()
	out, err := os.Create(filepath.Join(t.TempDir(), "output"))
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, out, out
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(e string) bool {
		return strings.HasPrefix(e, "CHORD_") || strings.HasPrefix(e, "CHORDD_") || strings.HasPrefix(e, "CHORDSIM_")
	})
	cmd.Env = append(cmd.Env, "CHORDD_CONFIG="+os.DevNull) // the machine may have a server of its own
	posix.StartGroup(t, cmd)
	s := &shell{script: script, output: out.Name(), ended: make(chan error, 1)}
	go func() { s.ended <- cmd.Wait() }()
	return s
}

// wait waits until the script has succeeded, and returns its output.
func (s *shell) wait(t *testing.T) string {
	t.Helper()
	start := time.Now()
	select {
	case err := <-s.ended:
		if err != nil {
			s.fail(t, err.Error())
		}
	case <-time.After(patience):
		s.fail(t, "timed out")
	}
	printed := readText(t, s.output)
	t.Logf("after %.1f s:\n%s\n%s", time.Since(start).Seconds(), s.script, printed)
	return printed
}

// waitFor waits until url responds with 200, while the script keeps running.
func (s *shell) waitFor(t *testing.T, url string) {
	t.Helper()
	client, timeout := http.Client{Timeout: 10 * time.Second}, time.After(patience)
	for {
		if resp, err := client.Get(url); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-s.ended:
			s.fail(t, "exited")
		case <-timeout:
			s.fail(t, "no response from "+url)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (s *shell) fail(t *testing.T, reason string) {
	t.Helper()
	t.Fatalf("%s:\n%s\n%s", reason, s.script, readText(t, s.output))
}

// copyRepository copies the sources of the programs, so that the commands leave no files in the repository. The copy is
// always in the same directory, because the directory is part of the key of Go's build cache. A file lock keeps
// concurrent test runs apart.
func copyRepository(t *testing.T) string {
	t.Helper()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cache, err := os.UserCacheDir()
	check(err)
	dir := filepath.Join(cache, "chord-test", "readme")
	check(os.MkdirAll(filepath.Dir(dir), 0o755))
	lock, err := os.Create(dir + ".lock")
	check(err)
	t.Cleanup(func() { lock.Close() })
	posix.Flock(t, lock)
	check(os.RemoveAll(dir))
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // the next run removes whatever remains

	for _, name := range []string{"cmd", "internal", "node", "proto", "ring", "rpc", "sim"} {
		check(os.CopyFS(filepath.Join(dir, name), withoutTests{os.DirFS(filepath.Join(root, name))}))
	}
	for _, name := range []string{"go.mod", "go.sum"} {
		check(os.WriteFile(filepath.Join(dir, name), []byte(readText(t, filepath.Join(root, name))), 0o644))
	}
	return dir
}

// withoutTests is a file system that hides tests and test data.
type withoutTests struct{ fs.FS }

// ReadDir implements fs.ReadDirFS.
func (w withoutTests) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := fs.ReadDir(w.FS, name)
	return slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		return e.Name() == "testdata" || !e.IsDir() && strings.HasSuffix(e.Name(), "_test.go")
	}), err
}
