package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
)

// A source that makes no sense is refused before anything is opened.
func TestSourceRefused(t *testing.T) {
	data := filepath.Join(t.TempDir(), "data")
	code, _, stderr := runForTest(t, nil, alone(t, "--data", data, "--join", "dnssrv://chord.test")...)
	if code != cli.ExitUsage || !strings.Contains(stderr, "dnssrv://_SERVICE._PROTO.NAME") {
		t.Errorf("exit %d, want %d: %s", code, cli.ExitUsage, stderr)
	}
	if _, err := os.Stat(data); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the data directory was made: %v", err)
	}
}

const (
	messageUnresolved = "cannot resolve a DNS name or file given in --join; it will be tried again on each attempt to join"
	messageTrying     = "not a member of the ring yet; retrying"
)

// A process whose source names nobody founds no ring: it waits until the source names a member.
func TestJoinByFile(t *testing.T) { memnet.Bubble(t, testJoinByFile) }

func testJoinByFile(t *testing.T) {
	members := filepath.Join(t.TempDir(), "members")
	write(t, members, "# nobody yet\n")
	d := startHere(t, inMemory("--join", "file://"+members)...)
	if line := d.await(t, messageUnresolved); line["source"] != "file://"+members || line["error"] != "the DNS name or file lists no addresses" {
		t.Errorf("the log does not say what is wrong: %v", line)
	}
	d.await(t, messageTrying)
	seed := startHere(t, inMemory()...).ready(t)
	write(t, members, seed["advertise"]+"\n")
	if joined := d.ready(t); joined["cluster"] != seed["cluster"] {
		t.Errorf("cluster: got %s, want %s", joined["cluster"], seed["cluster"])
	}
}

// Processes that wait for one another to found a ring find each other by a source, late as it may name them.
func TestBootstrapByFile(t *testing.T) { memnet.Bubble(t, testBootstrapByFile) }

func testBootstrapByFile(t *testing.T) {
	members := filepath.Join(t.TempDir(), "members")
	var addrs []string
	var all []*daemon
	for range 2 {
		addrs = append(addrs, freeport.Take(t))
		all = append(all, startHere(t, inMemory("--listen", addrs[len(addrs)-1], "--join", "file://"+members, "--bootstrap-expect", "2")...))
	}
	for _, d := range all {
		d.await(t, messageUnresolved)
	}
	write(t, members, strings.Join(addrs, "\n"))
	if one, other := all[0].ready(t), all[1].ready(t); one["cluster"] != other["cluster"] {
		t.Errorf("clusters %s and %s, want the same", one["cluster"], other["cluster"])
	}
}

// With --bootstrap-expect 1 a process begins alone, at first and after a restart, once its source names it and nobody
// else.
func TestBeginAloneByFile(t *testing.T) { memnet.Bubble(t, testBeginAloneByFile) }

func testBeginAloneByFile(t *testing.T) {
	dir := t.TempDir()
	members, addr := filepath.Join(dir, "members"), freeport.Take(t)
	args := alone(t, "--listen", addr, "--data", filepath.Join(dir, "data"), "--join", "file://"+members, "--bootstrap-expect", "1")
	d := startHere(t, args...)
	d.await(t, messageTrying)
	write(t, members, addr+"\n")
	first := d.ready(t)
	d.stop(t)
	if second := startHere(t, args...).ready(t); second["cluster"] != first["cluster"] {
		t.Errorf("cluster: got %s after a restart, want %s", second["cluster"], first["cluster"])
	}
}

// A process that is all that its source names says what to do about it, and waits.
func TestNamedAlone(t *testing.T) {
	t.Parallel()
	members, addr := filepath.Join(t.TempDir(), "members"), freeport.Take(t)
	write(t, members, addr+"\n")
	d := startHere(t, inMemory("--listen", addr, "--join", "file://"+members)...)
	if line := d.await(t, messageTrying); !strings.Contains(line["error"].(string), "--bootstrap-expect 1") {
		t.Errorf("the log does not say what to do: %v", line)
	}
}
