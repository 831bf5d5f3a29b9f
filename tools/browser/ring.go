package browser

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"time"
)

// patience is the timeout for each step. It is long enough for a busy machine.
const patience = 60 * time.Second

// Build compiles chordd and chord from the current repository into dir, and returns the path of chordd.
func Build(dir string) (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	cmd := exec.Command("go", "build", "-o", dir+string(filepath.Separator), "./cmd/chordd", "./cmd/chord")
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the programs: %w\n%s", err, out)
	}
	return filepath.Join(dir, "chordd"), nil
}

// Root returns the root of the repository that contains the working directory.
func Root() (string, error) {
	dir, err := os.Getwd()
	for err == nil {
		if _, missing := os.Stat(filepath.Join(dir, "cmd", "chordd")); missing == nil {
			return dir, nil
		}
		if dir == filepath.Dir(dir) {
			return "", errors.New("the working directory is not in chord's repository")
		}
		dir = filepath.Dir(dir)
	}
	return "", err
}

// Ring is a running chordd --dev.
type Ring struct {
	Page   string // URL of the first server's dashboard
	Listen string // the first server's client address
	cmd    *exec.Cmd
	output safeBuffer
}

// first matches the first server's line of the startup banner: server 1   127.0.0.1:7400   http://127.0.0.1:7402/
var first = regexp.MustCompile(`(?:process|server) 1\s+(\S+)\s+(http://\S+/)`)

// Free holds the chordd flags that select free loopback ports.
var Free = []string{"--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--gossip", "127.0.0.1:0"}

// Start starts an in-memory ring with chordd --dev.
func Start(program string, args ...string) (*Ring, error) {
	r := &Ring{cmd: exec.Command(program, append([]string{"--dev"}, args...)...)}
	r.cmd.Stdout, r.cmd.Stderr = &r.output, &r.output
	if err := r.cmd.Start(); err != nil {
		return nil, err
	}
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if m := first.FindStringSubmatch(r.output.String()); m != nil {
			r.Listen, r.Page = m[1], m[2]
			return r, nil
		}
	}
	r.Stop()
	return nil, fmt.Errorf("chordd --dev did not print its dashboard URL:\n%s", r.output.String())
}

var redis = regexp.MustCompile(`(?m)^ +Redis +([\d.]+:\d+)`)

// Redis returns the first server's address for Redis clients, or "" if the startup banner does not name one.
func (r *Ring) Redis() string {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(20 * time.Millisecond) {
		if m := redis.FindStringSubmatch(r.output.String()); m != nil {
			return m[1]
		}
	}
	return ""
}

// Stop kills the ring.
func (r *Ring) Stop() {
	_ = r.cmd.Process.Kill() // it may have exited already
	_ = r.cmd.Wait()
}

// safeBuffer collects a program's output and is safe for concurrent use.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (s *safeBuffer) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.Write(p)
}

func (s *safeBuffer) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.b.String()
}
