package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// chorddOf builds the chordd of a commit. It skips the test in a checkout without history, such as a shallow clone.
func chorddOf(t *testing.T, commit string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "chordd")
	cmd := exec.Command("go", "build", "-race=false", "-buildvcs=false", "-o", program, "./cmd/chordd")
	cmd.Dir = sourceOf(t, commit)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build the chordd of %s: %v\n%s", commit, err, out)
	}
	return program
}

// sourceOf returns a directory with the source of a commit. The directory is the same in every run, because Go's build
// cache is keyed by it.
func sourceOf(t *testing.T, commit string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		cache = t.TempDir()
	}
	source := filepath.Join(cache, "chord-test", commit)
	if _, err := os.Stat(source); err == nil {
		return source
	}
	archive := filepath.Join(t.TempDir(), "source.tar")
	if out, err := exec.Command("git", "-C", filepath.Join("..", ".."), "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Skipf("this checkout lacks commit %s: %v\n%s", commit, err, out)
	}
	// Unpack under another name, so that an interrupted or concurrent run never sees half a tree.
	partial := fmt.Sprint(source, ".", os.Getpid())
	if err := os.MkdirAll(partial, 0o755); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(partial)
	if out, err := exec.Command("tar", "-xf", archive, "-C", partial).CombinedOutput(); err != nil {
		t.Fatalf("unpack: %v\n%s", err, out)
	}
	if err := os.Rename(partial, source); err != nil && !errors.Is(err, fs.ErrExist) {
		t.Fatal(err)
	}
	return source
}

// TestUpgradeAndBack upgrades a ring of each release that shares today's protocol, one server at a time, and then
// downgrades it. Clients read and write throughout: no response may be wrong, and no write may be lost. The
// default tombstone grace period is short only while all servers are upgraded.
func TestUpgradeAndBack(t *testing.T) {
	fullTier(t)
	for _, commit := range []string{"8c8b22b", "a0ab3395"} {
		t.Run(commit, func(t *testing.T) {
			was := chorddOf(t, commit) // before Parallel, so that the compiler does not starve other rings
			t.Parallel()
			upgradeAndBack(t, was)
		})
	}
}

func upgradeAndBack(t *testing.T, was string) {
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, []string{"first", "second", "third"}[i], "--vnodes", "4", "--repair-interval", "2s")
		ring[i].program = was
	}
	startAll(t, ring)
	work := startWorkload(t, 1, ring, nil)
	work.fill(t, 2000)
	waitSettled(t, ring...)
	mustChord(t, "put", "deleted", "value", "--server", ring[0].listen)
	mustChord(t, "del", "deleted", "--server", ring[0].listen)
	for _, program := range []string{"", was} {
		for i, d := range ring {
			if code := d.terminate(20 * time.Second); code != 0 {
				t.Fatalf("%s: exit code %d after SIGTERM, want 0", d.name, code)
			}
			d.program = program
			d.start("--join", ring[(i+1)%len(ring)].listen)
			waitReady(t, ring...)
			waitSettled(t, ring...)
			switch {
			case program == "" && i == len(ring)-1:
				waitTombstoneGrace(t, ring[0], 5*time.Minute)
			case program == "" && i == 0:
				waitTombstoneGrace(t, ring[0], time.Hour)
			case program == was && i == 0:
				waitTombstoneGrace(t, ring[1], time.Hour)
			}
		}
	}
	work.end(t, true)
}

// waitTombstoneGrace waits until a server reports that the given grace period is in effect.
func waitTombstoneGrace(t *testing.T, d *chordd, want time.Duration) {
	t.Helper()
	eventually(t, time.Minute, fmt.Sprint(d.name, " keeps tombstones for ", want), func() error {
		var status struct {
			Tombstones struct {
				GraceMS int64 `json:"grace_ms"`
			}
		}
		if err := json.Unmarshal([]byte(mustChord(t, "status", "-o", "json", "--server", d.listen)), &status); err != nil {
			return err
		}
		if got := status.Tombstones.GraceMS; got != want.Milliseconds() {
			return fmt.Errorf("it keeps them for %d ms", got)
		}
		return nil
	})
}
