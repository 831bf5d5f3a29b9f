package main

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestRingInMemoryGrows: the command that the log of an encrypted ring in memory names makes a token that lets another
// process in. With the first process, the secret leaves the disk.
func TestRingInMemoryGrows(t *testing.T) {
	testtier.FullOnly(t)
	settings := func(more ...string) []string {
		return append([]string{"--store", "memory", "--tls", "on", "--gossip", "127.0.0.1:0", "--admin", "off", "--vnodes", "2", "--listen"}, more...)
	}
	listen := freeport.Take(t)
	first := startChild(t, settings(listen)...)
	first.ready(t)
	command := first.awaitMatch(t, `chordd (token --secret-file ([^\\"]+))`)
	code, token, stderr := runForTest(t, nil, strings.Fields(command[1])...)
	if code != cli.ExitOK {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	startHereIn(t, []string{tokenVariable + "=" + strings.TrimSpace(token)}, settings(freeport.Take(t), "--join", listen)...).ready(t)
	first.signal(syscall.SIGTERM)
	first.exit(t)
	if _, err := os.Stat(command[2]); !os.IsNotExist(err) {
		t.Errorf("the secret is still at %s: %v", command[2], err)
	}
}
