package main

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
)

// TestNotifySystemd: systemd hears that a process serves when it listens, and not only when it is a member. Else the
// first of several that start a ring together would never have started.
func TestNotifySystemd(t *testing.T) {
	dir, err := os.MkdirTemp("", "notify") // the path of a socket has to be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	systemd, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "socket"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer systemd.Close()
	silent, err := net.Listen("tcp", "127.0.0.1:0") // a member that does not answer
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()

	signals, ended := make(chan os.Signal, 2), make(chan int)
	log := newLogLines()
	go func() {
		ended <- run(context.Background(), environment{
			args: inMemory("--join", silent.Addr().String()), environ: []string{"NOTIFY_SOCKET=" + systemd.LocalAddr().String()},
			stdout: log, stderr: log, signals: func() <-chan os.Signal { return signals },
		})
	}()
	if err := systemd.SetReadDeadline(time.Now().Add(testTimeout)); err != nil {
		t.Fatal(err)
	}
	message := make([]byte, 100)
	n, err := systemd.Read(message)
	if got := string(message[:n]); err != nil || got != "READY=1" {
		t.Errorf("systemd got %q, %v; the log:\n%s", got, err, log.text())
	}
	signals <- os.Interrupt
	if code := <-ended; code != cli.ExitOK {
		t.Errorf("exit code %d; the log:\n%s", code, log.text())
	}
}
