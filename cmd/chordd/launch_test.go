package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/rpc/gossip"
)

// TestLaunchNamesData: whoever makes a token on the machine finds the secret, wherever the data directory is set.
func TestLaunchNamesData(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("chordd.yaml", []byte("data: /srv/ring\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ args, environ, want []string }{
		{[]string{"--data", "x"}, nil, []string{"--data", "x"}},
		{nil, nil, nil},
		{nil, []string{"CHORDD_DATA=/srv/env"}, []string{"--data", "/srv/env"}},
		{[]string{"--config", "chordd.yaml"}, nil, []string{"--config", "chordd.yaml", "--data", "/srv/ring"}},
	} {
		s := newSettings()
		if err := s.flags.Parse(c.args); err != nil {
			t.Fatal(err)
		}
		if err := s.load(c.environ); err != nil {
			t.Fatal(err)
		}
		if got := s.withData(c.args); !slices.Equal(got, c.want) {
			t.Errorf("%q with %q: got %q, want %q", c.args, c.environ, got, c.want)
		}
	}
}

// TestNewDataDirectory: a process that begins a ring where there was no data directory names that.
func TestNewDataDirectory(t *testing.T) {
	there := t.TempDir()
	for dir, named := range map[string]bool{there: false, filepath.Join(there, "new"): true} {
		var log bytes.Buffer
		cfg := host.DefaultConfig()
		cfg.Data = dir
		if begins := warnIfNewData(cfg, zerolog.New(&log)); begins != nil {
			if err := errors.Join(begins(), begins()); err != nil {
				t.Error(err)
			}
		}
		if got := strings.Count(log.String(), "the data directory "+dir+" did not exist"); got > 1 || got == 1 != named {
			t.Errorf("%s: %s", dir, log.String())
		}
	}
}

func TestLaunched(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	byHand := gossip.LaunchedByHand(os.Getpid(), dir, []string{"CHORDD_ZONE=a"}, []string{"bin/chordd", "--data", "x"})
	for _, c := range []struct {
		program string
		environ []string
		want    gossip.Launch
	}{
		{"bin/chordd", []string{"HOME=/", "CHORDD_TOKEN=secret", "CHORDD_ZONE=a", "SYSTEMD_EXEC_PID=1"}, byHand},
		{"/tmp/go-build1/b001/exe/chordd", nil, ""},
	} {
		if got := launched([]string{c.program, "--data", "x"}, c.environ); got != c.want {
			t.Errorf("%s with %v: got %q, want %q", c.program, c.environ, got, c.want)
		}
	}
	for environ, program := range map[string]string{
		fmt.Sprint("SYSTEMD_EXEC_PID=", os.Getpid()): "this test, which is no unit,", "KUBERNETES_SERVICE_HOST=10.0.0.1": "this test, which is in no pod,",
	} {
		if command, _ := launched([]string{"chordd"}, []string{environ}).Command(); command != "" {
			t.Errorf("%s is started by %s", program, command)
		}
	}
	if got, want := unitIn("0::/system.slice/chordd.service\n"), gossip.LaunchedBySystemd("chordd.service"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := unitIn("0::/user.slice/user-0.slice/session-1.scope\n"); got != "" {
		t.Errorf("a session: got %q", got)
	}
	if got := namespaceIn("nameserver 10.96.0.10\nsearch data.svc.cluster.local svc.cluster.local cluster.local\n"); got != "data" {
		t.Errorf("namespace: got %q", got)
	}
	if got := namespaceIn("search example.com\n"); got != "" {
		t.Errorf("no pod: got namespace %q", got)
	}
}
