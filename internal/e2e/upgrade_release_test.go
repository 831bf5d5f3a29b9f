package e2e

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestUpgradeFromLastRelease upgrades a ring of commit ec927ce1 under load, one server at a time, and then downgrades
// it. No write may be lost or applied twice, and every server of a mixed ring must list all keys. Large values exist
// only while the ring refuses that release.
func TestUpgradeFromLastRelease(t *testing.T) {
	fullTier(t) // not parallel with other tests, whose load would give these servers real reasons for suspicion
	was := chorddOf(t, "ec927ce1")
	ring := startRedisRing(t, func(_ int, d *chordd) { d.program = was })
	waitForFormat(t, ring, 8)
	const listed = 30
	for i := range listed {
		if _, err := ring[0].redis("SELECT 5", fmt.Sprintf("MSET {%[1]d}a 1 {%[1]d}b 2", i)); err != nil {
			t.Fatal(err)
		}
	}
	work := startWorkload(t, 1, ring, nil)
	work.fill(t, 1000)
	load := startTraffic(t, "upgrade", ring, 200)
	load.waitServed(t, ring)
	lists := startListClients(t, ring)

	replace := func(replaced *chordd, program string, stopped func()) {
		t.Helper()
		replaceProgram(t, ring, replaced, program, load, stopped)
		lists.waitForProgress(t)
		for _, d := range ring {
			if got, err := d.redis("SELECT 5", "DBSIZE"); err != nil || got != fmt.Sprint(":", 2*listed) {
				t.Errorf("after the restart of %s, DBSIZE at %s = %q, %v; want %d", replaced.name, d.name, got, err, 2*listed)
			}
		}
	}
	checkLarge := func(allowed bool) {
		t.Helper()
		for _, command := range []string{"SETRANGE large 4000000 x", "SET " + strings.Repeat("k", 2000) + " x"} {
			if _, err := ring[1].redis("SELECT 6", command); (err == nil) != allowed {
				t.Fatalf("%.30s: got %v, want success: %v", command, err, allowed)
			}
		}
	}
	var oldData string
	for _, d := range ring {
		checkLarge(false)
		replace(d, "", func() { oldData = copyData(t, d) })
	}
	waitForFormat(t, ring, 9)
	checkLarge(true)
	checkOldServerRefused(t, ring, ring[2], was, oldData)

	back := ring[0].operate("data-format", "8")
	if out, err := exec.Command(filepath.Join(binDir, "chord"), back...).CombinedOutput(); err == nil || !bytes.Contains(out, []byte(`"large" in database 6`)) {
		t.Fatalf("the way back with a large value: got %v and %s", err, out)
	}
	if _, err := ring[0].redis("SELECT 6", "DEL large "+strings.Repeat("k", 2000)); err != nil {
		t.Fatal(err)
	}
	mustChord(t, back...)
	for _, d := range ring {
		checkLarge(false)
		replace(d, was, func() { downgrade(t, d, was, 8) })
	}
	lists.end(t)
	load.stop()
	work.end(t, true)
}
