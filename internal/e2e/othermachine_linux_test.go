package e2e

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// TestOtherMachine operates two processes from the machine of the first, each of which has its admin listener on
// loopback, as is the default: what is asked of the other one is done by that.
func TestOtherMachine(t *testing.T) {
	fullTier(t)
	h := newHosts(t, 2)
	ring := make([]*chordd, 2)
	for i := range ring {
		ring[i] = h.newChordd(i, "--vnodes", "2", "--replicas", "2", "--write-quorum", "1", "--read-quorum", "1")
		ring[i].admin = "127.0.0.1:7402"
	}
	startAll(t, ring)
	must := func(args ...string) string {
		t.Helper()
		out := chordWithin(t, ring[0].within, args...)
		if out.code != 0 {
			t.Fatalf("chord %s: exit code %d\n%s", strings.Join(args, " "), out.code, out.stderr)
		}
		return out.stdout
	}
	copies := t.TempDir() // the machines have their files in common
	must("backup", filepath.Join(copies, "all"), "--all", "--server", ring[0].listen)
	must("backup", filepath.Join(copies, "one"), "--server", ring[1].listen)
	for dir, of := range map[string]*chordd{
		"all/" + strings.ReplaceAll(ring[0].listen, ":", "_"): ring[0], "all/" + strings.ReplaceAll(ring[1].listen, ":", "_"): ring[1], "one": ring[1],
	} {
		if got, want := processOf(t, filepath.Join(copies, dir)), processOf(t, of.data); got != want {
			t.Errorf("%s is a copy of %s, want one of %s", dir, got, want)
		}
	}
	if host, _, _ := net.SplitHostPort(ring[1].listen); !strings.Contains(must("status", "--server", host), " at "+ring[1].listen) {
		t.Errorf("status of %s is of another process", host)
	}
	must("leave", "--yes", "--server", ring[1].listen)
	if code := ring[1].wait(20 * time.Second); code != 0 {
		t.Errorf("the process that left: exit code %d", code)
	}
	if err := ring[0].ready(); err != nil {
		t.Errorf("the process that was to stay: %v", err)
	}
}

// processOf returns the id of the process whose data directory, or copy of one, dir is.
func processOf(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "chord.json"))
	if err != nil {
		t.Fatal(err)
	}
	var identity struct{ Process string }
	if err := json.Unmarshal(text, &identity); err != nil || identity.Process == "" {
		t.Fatalf("%s: %s (%v)", dir, text, err)
	}
	return identity.Process
}
