package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
)

// TestDoctor stops one of five processes, each time in another way: soon the page and chord doctor say so in the same
// words, with the same command to copy, and that brings it back.
func TestDoctor(t *testing.T) {
	fullTier(t)
	t.Parallel()
	ring := startRing(t, 5)
	waitSettled(t, ring...) // or some keys have two copies, and both are needed
	waitWell(t, ring[0])
	for i, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGTERM, syscall.SIGKILL} {
		if t.Failed() {
			return
		}
		t.Run(signal.String(), func(t *testing.T) {
			away := ring[i+1]
			if err := away.cmd.Process.Signal(signal); err != nil {
				t.Fatal(err)
			}
			var found doctor.Finding
			eventually(t, 30*time.Second, "found", func() error {
				told, shown, err := reports(t, ring[0])
				switch {
				case err != nil:
					return err
				case len(told.Findings) != 1 || told.Findings[0].Addr != away.listen || told.Findings[0].Do[0].Command == "":
					return fmt.Errorf("chord doctor says %+v", told)
				case told.Sentence != shown.Sentence || len(shown.Findings) != 1:
					return fmt.Errorf("chord doctor says %+v, the page %+v", told, shown)
				}
				found = told.Findings[0]
				if other := shown.Findings[0]; other.What != found.What || other.Why != found.Why || other.Do[0] != found.Do[0] {
					return fmt.Errorf("chord doctor says %+v, the page %+v", found, other)
				}
				return nil
			})
			if signal != syscall.SIGSTOP {
				away.wait(20 * time.Second) // it says that it stops before it has: nobody copies a command as fast as that
			}
			t.Logf("%s: %s\n%s", found.What, found.Why, found.Do[0].Command)
			helped := exec.Command("sh", "-c", found.Do[0].Command)
			helped.Env, helped.SysProcAttr = environment(), &syscall.SysProcAttr{Setpgid: true}
			if err := helped.Start(); err != nil {
				t.Fatal(err)
			}
			away.t.Cleanup(func() {
				_ = syscall.Kill(-helped.Process.Pid, syscall.SIGKILL) // and what it has started
				_ = helped.Wait()
			})
			waitWell(t, ring[0])
			if _, err := away.get("/readyz"); err != nil {
				t.Error(err)
			}
		})
	}
}

// waitWell waits until the page and chord doctor find nothing wrong.
func waitWell(t *testing.T, d *chordd) {
	t.Helper()
	eventually(t, 30*time.Second, "well", func() error {
		told, shown, err := reports(t, d)
		if err == nil && (told.Severity != doctor.OK || shown.Severity != doctor.OK) {
			err = fmt.Errorf("chord doctor says %+v, the page %+v", told, shown)
		}
		return err
	})
}

// reports returns what chord doctor says, and the page of a process.
func reports(t *testing.T, d *chordd) (told, shown doctor.Report, err error) {
	t.Helper()
	out := chord(t, "doctor", "--server", d.listen, "-o", "json")
	page, err := d.get("/api/v1/ring")
	return told, shown, errors.Join(err, json.Unmarshal([]byte(out.stdout), &told), json.Unmarshal([]byte(page), &shown))
}
