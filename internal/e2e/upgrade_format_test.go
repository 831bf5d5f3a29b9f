package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// operate returns the arguments of a chord command, followed by those that reach the server as an operator.
func (d *chordd) operate(args ...string) []string {
	args = append(args, "--server", d.listen)
	if i := slices.Index(d.args, "--secret-file"); i >= 0 {
		args = append(args, "--context", d.args[i+1])
	}
	return args
}

// waitForFormat waits until every server has switched to a data format by itself.
func waitForFormat(t *testing.T, ring []*chordd, want int) {
	t.Helper()
	for _, d := range ring {
		eventually(t, time.Minute, fmt.Sprint(d.name, " writes data format ", want), func() error {
			if got := mustChord(t, d.operate("data-format")...); got != fmt.Sprintln("the ring uses data format", want) {
				return errors.New(got)
			}
			return nil
		})
		if format := dataFormat(t, d); format != want {
			t.Fatalf("%s writes data format %d, but its directory has format %d", d.name, want, format)
		}
	}
}

// checkFormat7Kept checks that an upgraded server names a server that keeps the ring at data format 7.
func checkFormat7Kept(t *testing.T, upgraded, old *chordd) {
	t.Helper()
	eventually(t, time.Minute, upgraded.name+" waits for "+old.name, func() error {
		if got := mustChord(t, upgraded.operate("data-format")...); !strings.Contains(got, "format 7 until") || !strings.Contains(got, old.listen) {
			return errors.New(got)
		}
		return nil
	})
	if format := dataFormat(t, upgraded); format > 7 {
		t.Errorf("an upgraded server has data format %d while another server is old", format)
	}
}

// copyData returns a copy of a stopped server's data directory.
func copyData(t *testing.T, d *chordd) string {
	t.Helper()
	if err := os.Remove(filepath.Join(d.data, "records", "ballast")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS(d.data)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// checkOldServerRefused kills a server, and starts the program was in its place, on the directory oldData from before
// the upgrade. The ring must refuse it.
func checkOldServerRefused(t *testing.T, ring []*chordd, d *chordd, was, oldData string) {
	t.Helper()
	d.kill()
	data := d.data
	d.program, d.data = was, oldData
	d.start("--join", ring[0].listen)
	if code := d.wait(20 * time.Second); code == 0 || !strings.Contains(d.tail(2<<10), "the ring uses data format 9") {
		t.Fatalf("the old server exits with code %d, or without the reason", code)
	}
	d.program, d.data = "", data
	d.start()
	waitRecovered(t, ring)
}

// checkBackupNeedsFormat8 takes backups under load until one has a record of format 8, which prevents its downgrade.
func checkBackupNeedsFormat8(t *testing.T, d *chordd) {
	t.Helper()
	eventually(t, time.Minute, "a backup has a record of format 8", func() error {
		backup, restored := filepath.Join(t.TempDir(), "backup"), &chordd{data: t.TempDir()}
		mustChord(t, d.operate("backup", backup)...)
		mustRestore(t, backup, restored)
		out, err := exec.Command(filepath.Join(binDir, "chordd"), "downgrade", restored.data).CombinedOutput()
		if err == nil { // only a journal prevents the step from format 9
			out, err = exec.Command(filepath.Join(binDir, "chordd"), "downgrade", restored.data).CombinedOutput()
		}
		if err == nil || !strings.Contains(string(out), "unfinished changes in data format") {
			return fmt.Errorf("chordd downgrade says: %s", out)
		}
		return nil
	})
}

// TestDowngradeAfterCrash kills a whole ring while its collections have logs. No client touches them afterward, so only
// the switch to format 7 can have them written to the pages, where commit 2c016d55 must find every element.
func TestDowngradeAfterCrash(t *testing.T) {
	if !testtier.Long() {
		t.Skip("set CHORD_LONG=1")
	}
	was := chorddOf(t, "2c016d55")
	ring := startRedisRing(t, func(int, *chordd) {})
	waitForFormat(t, ring, 9)
	lists := startListClients(t, ring)
	lists.waitForProgress(t)
	checkBackupNeedsFormat8(t, ring[0])
	for _, d := range ring {
		d.kill()
	}
	lists.stop()
	lists.running.Wait()
	restart := func() {
		for _, d := range ring {
			d.start()
		}
		waitRecovered(t, ring)
	}
	restart()
	mustChord(t, ring[1].operate("data-format", "7")...)
	for _, d := range ring {
		d.kill()
	}
	for _, d := range ring {
		downgrade(t, d, was, 7)
		d.program = was
	}
	restart()
	lists.end(t)
}
