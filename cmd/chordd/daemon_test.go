package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// beChordd in the environment makes the test binary be chordd, so that signals and exit codes are those of a real
// process.
const beChordd = "TEST_BE_CHORDD"

func TestMain(m *testing.M) {
	if os.Getenv(beChordd) != "" {
		main()
	}
	// nohup ignores SIGHUP, and a script's background job ignores SIGINT. Child processes would inherit that, unless
	// this process handles the signal.
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGINT} {
		if signal.Ignored(sig) {
			signal.Notify(make(chan os.Signal, 1), sig)
		}
	}
	// The parallel tests mostly wait for timers, so more of them can run than there are cores. -parallel overrides this.
	if err := flag.Set("test.parallel", "6"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// testTimeout is how long a condition may take before a test gives up on it.
const testTimeout = time.Minute

// daemon is a chordd that a test runs, in the test's process or in one of its own.
type daemon struct {
	log    *logLines
	stdout *logLines
	signal func(os.Signal)
	done   chan struct{}
	code   int // once done is closed
}

// startHere runs chordd on goroutines of the test. It is stopped at the end of the test.
func startHere(t *testing.T, args ...string) *daemon {
	t.Helper()
	return startHereIn(t, nil, args...)
}

// startHereIn is startHere with an environment.
func startHereIn(t *testing.T, environ []string, args ...string) *daemon {
	t.Helper()
	return startHereWith(t, environment{args: args, environ: environ})
}

// startHereWith is startHere with any inputs. It sets the outputs and the signals.
func startHereWith(t *testing.T, env environment) *daemon {
	t.Helper()
	signals := make(chan os.Signal, 2)
	d := &daemon{log: newLogLines(), stdout: newLogLines(), done: make(chan struct{}), signal: func(s os.Signal) { signals <- s }}
	env.stdout, env.stderr, env.signals = d.stdout, d.log, func() <-chan os.Signal { return signals }
	go func() {
		defer close(d.done)
		d.code = run(context.Background(), env)
	}()
	d.stopAtEnd(t, env.args)
	return d
}

// childCommand returns a chordd that is an operating system process.
func childCommand(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(self, args...)
	cmd.Env = append(withoutSettings(os.Environ()), beChordd+"=1")
	return cmd
}

// startChild runs chordd as an operating system process. Do not call it from a parallel test: until it has called exec,
// the child holds copies of the listeners and directory locks that other tests are about to close and reopen.
func startChild(t *testing.T, args ...string) *daemon {
	t.Helper()
	d := &daemon{log: newLogLines(), stdout: newLogLines(), done: make(chan struct{})}
	cmd := childCommand(t, args...)
	cmd.Stdout, cmd.Stderr = d.stdout, d.log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d.signal = func(s os.Signal) {
		if err := cmd.Process.Signal(s); err != nil && !errors.Is(err, os.ErrProcessDone) {
			t.Errorf("signal %v: %v", s, err)
		}
	}
	go func() {
		defer close(d.done)
		_ = cmd.Wait() // the code says it
		d.code = cmd.ProcessState.ExitCode()
	}()
	d.stopAtEnd(t, args)
	return d
}

func withoutSettings(environ []string) (kept []string) {
	for _, e := range environ {
		if !strings.HasPrefix(e, envPrefix) {
			kept = append(kept, e)
		}
	}
	return kept
}

func (d *daemon) stopAtEnd(t *testing.T, args []string) {
	t.Helper()
	t.Cleanup(func() {
		select {
		case <-d.done:
		default:
			d.signal(syscall.SIGTERM)
			d.exit(t)
		}
		if t.Failed() {
			t.Logf("log of chordd %s:\n%s", strings.Join(args, " "), d.log.text())
		}
	})
}

// exit waits for the end and returns the exit code.
func (d *daemon) exit(t *testing.T) int {
	t.Helper()
	select {
	case <-d.done:
		return d.code
	case <-time.After(testTimeout):
		d.signal(syscall.SIGKILL)
		t.Fatalf("chordd does not end; its log:\n%s", d.log.text())
		return 0
	}
}

// await waits for a log line with the message and returns its fields.
func (d *daemon) await(t *testing.T, message string) map[string]any {
	t.Helper()
	var fields map[string]any
	d.awaitLine(t, message, func(line string) bool {
		fields = nil
		return json.Unmarshal([]byte(line), &fields) == nil && fields["message"] == message
	})
	return fields
}

// awaitMatch waits for a log line that matches, and returns the match and its groups.
func (d *daemon) awaitMatch(t *testing.T, pattern string) []string {
	t.Helper()
	re, found := regexp.MustCompile(pattern), []string(nil)
	d.awaitLine(t, pattern, func(line string) bool {
		found = re.FindStringSubmatch(line)
		return found != nil
	})
	return found
}

func (d *daemon) awaitLine(t *testing.T, what string, is func(line string) bool) {
	t.Helper()
	deadline := time.After(testTimeout)
	for from := 0; ; {
		lines, more := d.log.since(from)
		if slices.ContainsFunc(lines, is) {
			return
		}
		from += len(lines)
		select {
		case <-more:
		case <-d.done:
			if late, _ := d.log.since(from); len(late) == 0 {
				t.Fatalf("chordd ended with code %d without logging %q:\n%s", d.code, what, d.log.text())
			}
		case <-deadline:
			t.Fatalf("chordd does not log %q; its log:\n%s", what, d.log.text())
		}
	}
}

// ready waits until the process is a member, and returns the fields of the line that says so as strings.
func (d *daemon) ready(t *testing.T) map[string]string {
	t.Helper()
	fields := map[string]string{}
	for k, v := range d.await(t, "ready") {
		fields[k] = fmt.Sprint(v)
	}
	return fields
}

// logLines collects what is written to it, by line.
type logLines struct {
	mu    sync.Mutex
	lines []string
	rest  []byte
	more  chan struct{} // closed with the next line
}

func newLogLines() *logLines { return &logLines{more: make(chan struct{})} }

// Write implements io.Writer.
func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.rest = append(l.rest, b...)
	for {
		line, rest, found := bytes.Cut(l.rest, []byte("\n"))
		if !found {
			return len(b), nil
		}
		l.lines = append(l.lines, string(line))
		l.rest = rest
		close(l.more)
		l.more = make(chan struct{})
	}
}

// since returns the lines from the n-th on, and a channel that is closed when there are more.
func (l *logLines) since(n int) ([]string, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lines[n:len(l.lines):len(l.lines)], l.more
}

func (l *logLines) text() string {
	lines, _ := l.since(0)
	return strings.Join(lines, "\n")
}

// alone are the flags of a process that a test starts for itself: any free port, and happy without others.
func alone(t *testing.T, more ...string) []string {
	t.Helper()
	return append([]string{
		"--listen", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--data", filepath.Join(t.TempDir(), "data"), "--vnodes", "2",
		"--write-quorum", "1", "--read-quorum", "1",
	}, more...)
}

// inMemory are the flags of one process of several.
func inMemory(more ...string) []string {
	return append([]string{"--listen", "127.0.0.1:0", "--gossip", "127.0.0.1:0", "--admin", "off", "--store", "memory", "--vnodes", "2"}, more...)
}

// dial connects to a gRPC address.
func dial(t *testing.T, addr string) *grpc.ClientConn {
	t.Helper()
	// By default, gRPC waits a second before it redials a server that did not listen yet.
	redial := backoff.Config{BaseDelay: 20 * time.Millisecond, Multiplier: 2, MaxDelay: time.Second}
	conn, err := rpc.NewConn(addr, grpc.WithConnectParams(grpc.ConnectParams{Backoff: redial, MinConnectTimeout: testTimeout}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// insist makes a call as a client does: while a ring is being put together, it may be refused for a moment, and what
// came of a write may not be known.
func insist[A any](t *testing.T, call func(ctx context.Context) (A, error)) A {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	for {
		answer, err := call(ctx)
		if err == nil {
			return answer
		}
		if code := status.Code(err); code != codes.Unavailable && code != codes.Unknown || ctx.Err() != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

func put(t *testing.T, addr, key, value string) {
	t.Helper()
	kv := chordv1.NewKVServiceClient(dial(t, addr))
	request := &chordv1.PutRequest{Key: []byte(key), Value: []byte(value), Request: make([]byte, 16)}
	_, _ = rand.Read(request.Request) // it never fails
	insist(t, func(ctx context.Context) (*chordv1.PutResponse, error) {
		answer, err := kv.Put(ctx, request)
		request.Retry = request.Retry || status.Code(err) == codes.Unknown
		return answer, err
	})
}

func wantValue(t *testing.T, addr, key, want string) {
	t.Helper()
	kv := chordv1.NewKVServiceClient(dial(t, addr))
	got := insist(t, func(ctx context.Context) (*chordv1.GetResponse, error) {
		return kv.Get(ctx, &chordv1.GetRequest{Key: []byte(key)})
	})
	if string(got.GetValue()) != want {
		t.Errorf("get %q at %s: got %q (found: %v), want %q", key, addr, got.GetValue(), got.GetFound(), want)
	}
}
