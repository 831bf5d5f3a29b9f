package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
)

// TestFormat9OfflinePeers opens the data directories of peers that commit 633a7a39 ran with --work-offline. They contain
// conflicts, the history of overwritten keys, and writes that wait for a quorum.
func TestFormat9OfflinePeers(t *testing.T) {
	fullTier(t)
	t.Parallel()
	dir := unpack(t, "format9-633a7a39-offline.tar.gz")
	ring := offlinePeers(t, dir)
	for _, d := range ring {
		moveTo(t, d.data, ring)
	}
	alone := ring[1] // has adopted --work-offline
	alone.start()
	waitOffline(t, alone)
	checkValues(t, alone, map[string]string{"waiting": "value", "overwritten": "third", "contested": "earlier", "large": archivedChunked})
	if out := chord(t, alone.operate("get", "deleted")...); out.code != cli.ExitNotFound {
		t.Errorf("get of a key that was deleted offline: %+v", out)
	}

	ring[0].start()
	ring[2].start()
	waitOfflineWritesReplayed(t, ring)
	checkReleased(t, dir, ring[0])
	checkValues(t, ring[0], map[string]string{"waiting": "value", "overwritten": "third", "contested": "later", "large": archivedChunked})

	want, err := os.ReadFile(filepath.Join(dir, "conflicts.jsonl"))
	if err != nil {
		t.Fatal(err)
	}
	// Only "conflict" had lost when the archive was written. The history keeps "overwritten" from becoming a conflict.
	got := conflictsOf(t, ring)
	if !slices.Equal(sortedLines(got), sortedLines(want)) || len(sortedLines(got)) != 2 {
		t.Errorf("got the conflicts %.500q, want the two in %.500q", got, want)
	}
}

// TestFormat9OfflinePeersRestore restores the backups and the snapshot that commit 633a7a39 took of the same peers while
// they last had a quorum.
func TestFormat9OfflinePeersRestore(t *testing.T) {
	fullTier(t)
	t.Parallel()
	for kind, open := range map[string]func(*testing.T, string) []*chordd{"backup": restoreArchivedRing, "snapshot": restoreArchivedSnapshot} {
		t.Run(kind, func(t *testing.T) {
			dir := unpack(t, "format9-633a7a39-offline-"+kind+".tar.gz")
			d := open(t, dir)[0]
			checkReleased(t, dir, d)
			checkValues(t, d, map[string]string{"conflict": "later", "overwritten": "second", "deleted": "value"})
		})
	}
}

func checkValues(t *testing.T, d *chordd, values map[string]string) {
	t.Helper()
	for key, want := range values {
		if got := mustChord(t, d.operate("get", key)...); got != want {
			t.Errorf("%s at %s = %.40q (%d bytes), want %.40q", key, d.name, got, len(got), want)
		}
	}
}

// offlinePeers returns three servers, of which two have to adopt --peer-to-peer and --work-offline.
func offlinePeers(t *testing.T, dir string) []*chordd {
	t.Helper()
	ring := make([]*chordd, 3)
	for i := range ring {
		ring[i] = newChordd(t, fmt.Sprint("peer ", i), "--vnodes", "2")
		ring[i].data = filepath.Join(dir, fmt.Sprint(i))
	}
	ring[0].args = append(ring[0].args, "--peer-to-peer", "--work-offline")
	return ring
}

// waitOffline waits until a peer that runs alone serves its clients.
func waitOffline(t *testing.T, d *chordd) {
	t.Helper()
	eventually(t, time.Minute, d.name+" works offline", func() error {
		if out := chord(t, d.operate("get", "counter")...); out.code != cli.ExitOK || !strings.Contains(out.stderr, "works offline") {
			return fmt.Errorf("chord get: %+v", out)
		}
		return nil
	})
}

func waitOfflineWritesReplayed(t *testing.T, ring []*chordd) {
	t.Helper()
	waitReplayed(t, ring)
	waitInSync(t, ring...)
}

// conflictsOf returns the exports of the values that the peers have set aside.
func conflictsOf(t *testing.T, ring []*chordd) (lines []byte) {
	t.Helper()
	for _, d := range ring {
		out := chord(t, d.operate("export", "--set-aside")...)
		if out.code != cli.ExitOK && out.code != cli.ExitPrecondition {
			t.Fatalf("export the conflicts of %s: %+v", d.name, out)
		}
		lines = append(lines, out.stdout...)
	}
	return lines
}

// writeOfflineData is the part of TestWriteArchives that runs peers with --work-offline. Two of them take turns working
// alone. The first round leaves a conflict, and the writes of the second still wait. saved has the backups and the
// snapshot from between the rounds.
func writeOfflineData(t *testing.T) (dir, saved string) {
	t.Helper()
	dir, saved = t.TempDir(), t.TempDir()
	ring := offlinePeers(t, dir)
	for i, d := range ring {
		d.listen = fmt.Sprint("127.0.0.1:", 28300+10*i)
	}
	run := func(d *chordd, commands ...string) {
		for _, command := range commands {
			mustChord(t, d.operate(strings.Fields(command)...)...)
		}
	}
	killAll := func() {
		for _, d := range ring {
			d.kill()
		}
	}
	workAlone := func(d *chordd, commands ...string) {
		d.start()
		waitOffline(t, d)
		run(d, commands...)
		d.kill()
	}
	reunite := func() {
		for _, d := range ring {
			d.start()
		}
		waitOfflineWritesReplayed(t, ring)
	}
	large := filepath.Join(t.TempDir(), "large")
	if err := os.WriteFile(large, []byte(archivedChunked), 0o600); err != nil {
		t.Fatal(err)
	}

	startAll(t, ring)
	waitInSync(t, ring...)
	run(ring[0], "put counter 2", "put overwritten first", "put overwritten second", "put deleted value", "put gone value", "del gone")
	waitInSync(t, ring...)
	killAll()
	workAlone(ring[1], "put conflict earlier")
	workAlone(ring[2], "put conflict later")
	reunite()

	mustChord(t, ring[0].operate("export", filepath.Join(saved, "want.jsonl"))...)
	mustChord(t, ring[0].operate("snapshot", "save", filepath.Join(saved, "ring.snapshot"))...)
	for _, d := range ring {
		mustChord(t, d.operate("backup", filepath.Join(saved, "bk", strings.ReplaceAll(d.listen, ":", "_")))...)
	}
	killAll()
	workAlone(ring[1], "put waiting value", "put overwritten third", "del deleted", "put contested earlier", "put --chunked large "+large)
	workAlone(ring[2], "put contested later")

	// The release replays the writes on copies of the directories, to show what the result must be.
	for _, d := range ring {
		d.data = copyData(t, d)
	}
	reunite()
	mustChord(t, ring[0].operate("export", filepath.Join(dir, "want.jsonl"))...)
	if err := os.WriteFile(filepath.Join(dir, "conflicts.jsonl"), conflictsOf(t, ring), 0o600); err != nil {
		t.Fatal(err)
	}
	killAll()
	return dir, saved
}
