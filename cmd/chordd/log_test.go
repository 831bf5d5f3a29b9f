package main

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// fullPipe returns a pipe that takes nothing until somebody reads it.
func fullPipe(t *testing.T) (r, w *os.File) {
	t.Helper()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		r.Close() // lets go of who writes still
		w.Close()
	})
	raw, err := w.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for _, size := range []int{1 << 20, 1} { // fill it to the last byte
		var full error
		if err := raw.Write(func(fd uintptr) bool {
			for full == nil || full == syscall.EINTR {
				_, full = syscall.Write(platform.Descriptor(fd), make([]byte, size))
			}
			return true
		}); err != nil || !errors.Is(full, syscall.EAGAIN) {
			t.Fatalf("the pipe is not full: %v, %v", err, full)
		}
	}
	return r, w
}

// TestLogThatNobodyReads: a process whose log stands still serves, lets others join, and stops.
func TestLogThatNobodyReads(t *testing.T) {
	testtier.FullOnly(t)
	t.Parallel()
	_, full := fullPipe(t)
	stderr := &spool{cli.NewSpool(full), full}
	addr, signals, done := freeport.Take(t), make(chan os.Signal, 2), make(chan int, 1)
	quorums := []string{"--write-quorum", "1", "--read-quorum", "1"}
	args := append(inMemory("--listen", addr, "--log-level", "debug"), quorums...)
	go func() {
		done <- run(context.Background(), environment{
			args: args, stdout: newLogLines(), stderr: stderr, signals: func() <-chan os.Signal { return signals },
		})
	}()
	startHere(t, append(inMemory("--join", addr), quorums...)...).ready(t)
	put(t, addr, "hello", "world")
	signals <- syscall.SIGHUP
	signals <- syscall.SIGTERM
	select {
	case code := <-done:
		if code != cli.ExitOK || !stderr.Behind() {
			t.Errorf("exit code %d, want %d; log behind: %v", code, cli.ExitOK, stderr.Behind())
		}
	case <-time.After(testTimeout):
		t.Fatal("chordd does not stop")
	}
}

// TestNoticeInLog: what is missing in a log is said in the log's own form.
func TestNoticeInLog(t *testing.T) {
	for format, want := range map[string]string{"json": `"lines":3,`, "console": "lines=3"} {
		s := &spool{cli.NewSpool(newLogLines()), os.Stderr}
		newLogger(Config{LogLevel: "error", LogFormat: format}, s, []string{"NO_COLOR=1"})
		if got := string(s.Notice(3)); !strings.Contains(got, want) || strings.Count(got, "\n") != 1 {
			t.Errorf("%s: got %q, want %s", format, got, want)
		}
	}
}

// TestReaderOfLogDies: chordd goes on when the reader of its log has gone, and when a terminal closes, and stops in
// good order when it is told to.
func TestReaderOfLogDies(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	addr := freeport.Take(t)
	cmd := childCommand(t, inMemory("--listen", addr, "--write-quorum", "1", "--read-quorum", "1")...)
	cmd.Stdout, cmd.Stderr = w, w
	r.Close()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // if it runs still
	w.Close()
	put(t, addr, "hello", "world")
	for _, sig := range []os.Signal{syscall.SIGHUP, syscall.SIGTERM} {
		if err := cmd.Process.Signal(sig); err != nil {
			t.Fatal(err)
		}
		if sig == syscall.SIGHUP {
			wantValue(t, addr, "hello", "world")
		}
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("chordd: %v", err)
	}
}
