package e2e

import (
	"fmt"
	"testing"
)

// TestUpgradeFromLastRelease upgrades a ring of commit ec927ce1 under load, one server at a time, and then returns one
// server to that release. No write may be lost or applied twice, and every server of a mixed ring must list all keys.
func TestUpgradeFromLastRelease(t *testing.T) {
	fullTier(t) // not parallel with other tests, whose load would give these servers real reasons for suspicion
	was := chorddOf(t, "ec927ce1")
	ring := startRedisRing(t, func(_ int, d *chordd) { d.program = was })
	waitForFormat8(t, ring)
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

	for i, program := range []string{"", "", "", was} {
		replaceProgram(t, ring, ring[i%len(ring)], program, load, func() {})
		lists.waitForProgress(t)
		for _, d := range ring {
			if got, err := d.redis("SELECT 5", "DBSIZE"); err != nil || got != fmt.Sprint(":", 2*listed) {
				t.Errorf("after restart %d, DBSIZE at %s = %q, %v; want %d", i+1, d.name, got, err, 2*listed)
			}
		}
	}
	lists.end(t)
	load.stop()
	work.end(t, true)
}
