package e2e

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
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
// downgrades it. Clients read and write throughout: no response may be wrong, and no write may be lost or applied
// twice. Only while all servers are upgraded is the default tombstone grace period short, do commands run at the
// owner, and does the data format rise.
func TestUpgradeAndBack(t *testing.T) {
	fullTier(t)
	for _, commit := range []string{"8c8b22b", "a0ab3395"} {
		t.Run(commit, func(t *testing.T) {
			was := chorddOf(t, commit) // before Parallel, so that the compiler does not starve other rings
			t.Parallel()
			upgradeAndBack(t, was, commit == "a0ab3395")
		})
	}
}

// upgradeAndBack starts with the program was. If collections is true, that program supports lists and scripts.
func upgradeAndBack(t *testing.T, was string, collections bool) {
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, []string{"first", "second", "third"}[i], "--vnodes", "4", "--repair-interval", "2s")
		ring[i].program = was
		if collections {
			ring[i].enableFrontends()
		}
	}
	startAll(t, ring)
	work := startWorkload(t, 1, ring, nil)
	work.fill(t, 2000)
	waitSettled(t, ring...)
	mustChord(t, "put", "deleted", "value", "--server", ring[0].listen)
	mustChord(t, "del", "deleted", "--server", ring[0].listen)
	var lists *listClients
	if collections {
		lists = startListClients(t, ring)
	}
	for _, program := range []string{"", was} {
		for i, d := range ring {
			if code := d.terminate(20 * time.Second); code != 0 {
				t.Fatalf("%s: exit code %d after SIGTERM, want 0", d.name, code)
			}
			if program == was {
				downgrade(t, d, was, 6)
			}
			d.program = program
			d.start("--join", ring[(i+1)%len(ring)].listen)
			waitReady(t, ring...)
			waitSettled(t, ring...)
			if collections {
				lists.waitForProgress(t)
			}
			switch {
			case program == "" && i == len(ring)-1:
				if collections {
					waitForPrograms(t, ring)
					checkNewFeaturesWork(t, ring)
				}
				waitTombstoneGrace(t, ring[0], 5*time.Minute)
				waitForFormat(t, ring, 9)
				mustChord(t, d.operate("data-format", "7")...)
			case program == "":
				waitTombstoneGrace(t, ring[0], time.Hour)
				if collections {
					checkNewFeaturesRefused(t, ring[0], ring[len(ring)-1])
				}
				if format := dataFormat(t, ring[0]); format != 6 {
					t.Errorf("an upgraded server has data format %d while another server is old", format)
				}
			case program == was && i == 0:
				waitTombstoneGrace(t, ring[1], time.Hour)
			}
		}
	}
	if collections {
		lists.end(t)
	}
	work.end(t)
}

// dataFormat returns the format of a server's data directory.
func dataFormat(t *testing.T, d *chordd) int {
	t.Helper()
	var identity struct{ Format int }
	text, err := os.ReadFile(filepath.Join(d.data, "chord.json"))
	if err = cmp.Or(err, json.Unmarshal(text, &identity)); err != nil {
		t.Fatal(err)
	}
	return identity.Format
}

// waitForPrograms waits until every server sends commands to the owner.
func waitForPrograms(t *testing.T, ring []*chordd) {
	t.Helper()
	for _, d := range ring {
		eventually(t, time.Minute, d.name+" runs commands at the owner", func() error {
			log, err := os.ReadFile(d.log)
			if !bytes.Contains(log, []byte("all servers are upgraded; Redis")) {
				return errors.Join(err, errors.New("its log does not report the upgrade"))
			}
			return nil
		})
	}
}

// downgrade converts the directory of a stopped server to the newest format of the program was. That program must
// refuse the directory until then.
func downgrade(t *testing.T, d *chordd, was string, to int) {
	t.Helper()
	for format := 9; format > to; format-- {
		d.program = was
		d.start()
		if code := d.wait(20 * time.Second); code == 0 || !strings.Contains(d.tail(1<<10), fmt.Sprint("format ", format)) {
			t.Fatalf("the old build exits with code %d on data format %d", code, format)
		}
		out, err := exec.Command(filepath.Join(binDir, "chordd"), "downgrade", d.data).CombinedOutput()
		if err != nil || bytes.Contains(out, []byte("Warning")) || dataFormat(t, d) != format-1 {
			t.Fatalf("chordd downgrade from format %d: %v\n%s", format, err, out)
		}
	}
	if out, err := exec.Command(was, "inspect", d.data).CombinedOutput(); err != nil {
		t.Fatalf("the old build cannot read all records: %v\n%s", err, out)
	}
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
