package e2e

import (
	"bytes"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// lastRelease is the commit of the most recent release.
const lastRelease = "633a7a39"

// These are the commits of the earlier releases with data format 9.
const firstOfFormat9, secondOfFormat9 = "271a8bd2", "b9519aa5"

func TestUpgradeFromLastRelease(t *testing.T) { testUpgradeWithinFormat9(t, lastRelease) }

func TestUpgradeFromSecondOfFormat9(t *testing.T) { testUpgradeWithinFormat9(t, secondOfFormat9) }

func TestUpgradeFromFirstOfFormat9(t *testing.T) { testUpgradeWithinFormat9(t, firstOfFormat9) }

// testUpgradeWithinFormat9 upgrades a ring of a release under load, one server at a time, and then downgrades
// it. Both builds use data format 9, so no directory is converted, and long keys and large values work throughout.
func testUpgradeWithinFormat9(t *testing.T, commit string) {
	fullTier(t) // not parallel with other tests, whose load would give these servers real reasons for suspicion
	was := chorddOf(t, commit)
	ring := startRedisRing(t, func(_ int, d *chordd) { d.program = was })
	waitForFormat(t, ring, 9)
	key, size := strings.Repeat("k", 2000), 1_100_000
	mustRedisIn(t, ring[0], "6", fmt.Sprintf("SETRANGE %s %d x", key, size-1))
	replace, finish := startUpgradeLoad(t, ring)
	for _, program := range []string{"", was} {
		for _, replaced := range ring {
			replace(replaced, program, func() {
				// Servers of that release may briefly refuse a peer that returns within about 100 ms of its last call.
				if commit == firstOfFormat9 && slices.ContainsFunc(ring, func(d *chordd) bool { return d != replaced && d.program == was }) {
					time.Sleep(time.Second)
				}
			})
			for _, d := range ring {
				size++
				if got, err := d.redis("SELECT 6", "APPEND "+key+" x"); err != nil || got != fmt.Sprint(":", size) {
					t.Fatalf("after the restart of %s, APPEND at %s = %q, %v; want %d", replaced.name, d.name, got, err, size)
				}
				checkMemcachedCounters(t, d)
			}
		}
		waitForFormat(t, ring, 9)
	}
	finish()
}

// checkMemcachedCounters uses enough keys to meet owners of both builds. Owners before 633a7a39 cannot stop at 0.
func checkMemcachedCounters(t *testing.T, d *chordd) {
	t.Helper()
	c, err := dialLines(d.memcached)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range 20 {
		for _, step := range [][2]string{{"set counter%d 0 0 1\r\n1", "STORED"}, {"incr counter%d 2", "3"}, {"decr counter%d 5", "0"}} {
			command := fmt.Sprintf(step[0], i)
			if got, err := c.ask(command); got != step[1] {
				t.Fatalf("%q at %s = %q, %v; want %s", command, d.name, got, err, step[1])
			}
		}
	}
}

// TestUpgradeFromFormat8 upgrades a ring of commit ec927ce1 under load, one server at a time, and then downgrades it.
// Large values exist only while the ring refuses that release.
func TestUpgradeFromFormat8(t *testing.T) {
	fullTier(t) // not parallel with other tests, whose load would give these servers real reasons for suspicion
	was := chorddOf(t, "ec927ce1")
	ring := startRedisRing(t, func(_ int, d *chordd) { d.program = was })
	waitForFormat(t, ring, 8)
	replace, finish := startUpgradeLoad(t, ring)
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
	finish()
}

// startUpgradeLoad starts the clients of a rolling upgrade. replace restarts a server with another program, and checks
// that every server lists all keys. finish stops the clients, and checks that no write was lost or applied twice.
func startUpgradeLoad(t *testing.T, ring []*chordd) (replace func(d *chordd, program string, stopped func()), finish func()) {
	t.Helper()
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

	replace = func(replaced *chordd, program string, stopped func()) {
		t.Helper()
		replaceProgram(t, ring, replaced, program, load, stopped)
		lists.waitForProgress(t)
		for _, d := range ring {
			if got, err := d.redis("SELECT 5", "DBSIZE"); err != nil || got != fmt.Sprint(":", 2*listed) {
				t.Errorf("after the restart of %s, DBSIZE at %s = %q, %v; want %d", replaced.name, d.name, got, err, 2*listed)
			}
		}
	}
	return replace, func() {
		t.Helper()
		lists.end(t)
		load.stop()
		work.end(t)
	}
}
