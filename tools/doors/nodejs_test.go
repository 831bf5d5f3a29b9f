package doors_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// startNode installs npm packages and starts a Node.js program, or skips the test if npm is not installed. The result
// sends a line to the program, and returns the line that it prints.
func startNode(t *testing.T, program string, packages []string, args ...string) (ask func(line string) string) {
	t.Helper()
	if _, err := exec.LookPath("npm"); err != nil {
		t.Skip("npm is not installed")
	}
	prefix := folder(t)
	install := []string{"install", "--prefix", prefix, "--no-audit", "--no-fund", "--ignore-scripts", "--prefer-offline"}
	if out, err := exec.Command("npm", append(install, packages...)...).CombinedOutput(); err != nil {
		t.Fatalf("npm install: %v\n%s", err, out)
	}
	return startScript(t, []string{"NODE_PATH=" + filepath.Join(prefix, "node_modules")}, "node", program, args...)
}

// startScript is like startNode for any interpreter, but installs nothing. It adds env to the environment.
func startScript(t *testing.T, env []string, interpreter, program string, args ...string) (ask func(line string) string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // ends a program that hangs
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, interpreter, append([]string{program}, args...)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), t.Output()
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test has killed it
	lines := bufio.NewReader(out)
	return func(line string) string {
		t.Helper()
		_, err := fmt.Fprintln(in, line)
		must(t, err)
		reply, err := lines.ReadString('\n')
		must(t, err)
		return strings.TrimSpace(reply)
	}
}
