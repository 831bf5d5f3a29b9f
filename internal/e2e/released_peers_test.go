package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
)

// TestFormat9Peers opens the data directories of a peer-to-peer ring of commit b9519aa5. They contain the adoption of
// --peer-to-peer, unacknowledged losses, conflicts, and records that wait for their replay.
func TestFormat9Peers(t *testing.T) { testArchivedPeersOf(t, secondOfFormat9) }

func TestFormat9PeersOfThirdRelease(t *testing.T) { testArchivedPeersOf(t, "633a7a39") }

func testArchivedPeersOf(t *testing.T, commit string) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format9-"+commit+"-peers.tar.gz")
	ring := archivedPeers(t, dir)
	for _, d := range ring {
		moveTo(t, d.data, ring)
		d.start()
	}
	waitReplayed(t, ring)
	checkReleased(t, dir, ring[0])

	want, err := os.ReadFile(filepath.Join(dir, "conflicts.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	got := mustChord(t, ring[2].operate("export", "--set-aside")...)
	if len(want) == 0 || !slices.Equal(sortedLines([]byte(got)), sortedLines(want)) {
		t.Errorf("got the conflicts %.500q, want %.500q", got, want)
	}
	for d, figures := range figuresOf(t, ring[:2]) { // the third peer was down during the elections
		// An unreadable record would count as one loss.
		if n := figures["chord_unacknowledged_losses"]; n < 2 {
			t.Errorf("%s reports %v losses, want at least 2", d.name, n)
		}
	}
}

// archivedPeers returns three servers, of which two have to adopt --peer-to-peer. Each key has one replica, so only a
// replay can bring it back.
func archivedPeers(t *testing.T, dir string) []*chordd {
	t.Helper()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("peer ", i), "--vnodes", "2", "--replicas", "1")
		ring[i].data = filepath.Join(dir, fmt.Sprint(i))
	}
	ring[0].args = append(ring[0].args, "--peer-to-peer")
	return ring
}

func waitReplayed(t *testing.T, ring []*chordd) {
	t.Helper()
	waitReady(t, ring...)
	waitSettled(t, ring...)
	eventually(t, time.Minute, "replayed", func() error {
		if replaying, err := replayingOn(ring[2]); replaying || err != nil {
			return fmt.Errorf("%s is replaying (error: %v)", ring[2].name, err)
		}
		return nil
	})
}

// writePeerData is the part of TestWriteArchives that runs a peer-to-peer ring. The ring twice continues without one
// peer. The peer's first return leaves conflicts, and the ring is killed during the second.
func writePeerData(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	ring := archivedPeers(t, dir)
	for i, d := range ring {
		d.listen = fmt.Sprint("127.0.0.1:", 28300+10*i)
	}
	startAll(t, ring)
	waitSettled(t, ring...)
	first, returning := ring[0], ring[2]
	put := func(count int, pair string) {
		args := []string{"mput"}
		for i := range count {
			args = append(args, fmt.Sprintf(pair, i))
		}
		mustChord(t, first.operate(args...)...)
	}
	abandon := func() {
		returning.kill()
		eventually(t, 2*time.Minute, "continuing without a peer", func() error {
			if out := chord(t, first.operate("export")...); out.code != cli.ExitOK {
				return fmt.Errorf("chord export: %s", out.stderr)
			}
			return nil
		})
		waitReady(t, ring[:2]...)
	}

	put(30, "conflict%d=old")
	abandon()
	put(30, "conflict%d=new")
	returning.start()
	waitReplayed(t, ring)

	put(2000, "pending%d=value")
	mustChord(t, first.operate("put", "counter", "2")...)
	mustChord(t, first.operate("export", filepath.Join(dir, "want.jsonl"))...)
	mustChord(t, returning.operate("export", "--set-aside", filepath.Join(dir, "conflicts.jsonl"))...)
	abandon()
	returning.start()
	// The replay is too short for the polling interval of eventually.
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		if replaying, _ := replayingOn(returning); replaying && returning.ready() == nil {
			break
		}
		if time.Now().After(end) {
			t.Fatal("no replay was observed")
		}
	}
	for _, d := range slices.Backward(ring) {
		d.kill()
	}
	return dir
}
