package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
)

// TestUpgradeFromFormat7 upgrades a ring of commit 2c016d55 under load, one server at a time. The ring must
// switch to data format 9 and refuse an old server. Then the test downgrades one server, and in plaintext the others as
// well. No write may be lost or applied twice. A server must not suspect a running peer because the two have different
// releases, but it must still notice when such a peer hangs, and when the peer returns.
func TestUpgradeFromFormat7(t *testing.T) {
	fullTier(t) // not parallel with other tests, whose load would give these servers real reasons for suspicion
	was := chorddOf(t, "2c016d55")
	for _, name := range []string{"plaintext", "TLS"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ring := make([]*chordd, 3)
			for i := range ring {
				ring[i] = newChordd(t, fmt.Sprint("server ", i), "--log-level", "debug") // the level of gossip's reports
				ring[i].program = was
				ring[i].enableFrontends()
			}
			if name == "TLS" {
				encrypt(t, ring)
			}
			startAll(t, ring)
			waitSettled(t, ring...)
			work := startWorkload(t, 1, ring, nil)
			work.fill(t, 1000)
			load := startTraffic(t, "upgrade", ring, 200)
			load.waitServed(t, ring)
			var lists *listClients
			if name == "plaintext" { // those clients do not log in
				lists = startListClients(t, ring)
			}

			var oldData string
			replaceProgram(t, ring, ring[0], "", load, func() {})
			replaceProgram(t, ring, ring[1], "", load, func() {})
			checkFormat7Kept(t, ring[0], ring[2])
			replaceProgram(t, ring, ring[2], "", load, func() { oldData = copyData(t, ring[2]) })
			waitForFormat(t, ring, 9)
			if lists != nil {
				checkBackupNeedsFormat8(t, ring[0])
			}
			checkOldServerRefused(t, ring, ring[2], was, oldData)

			mustChord(t, ring[1].operate("data-format", "7")...)
			replaceProgram(t, ring, ring[0], was, load, func() { downgrade(t, ring[0], was, 7) })
			work.stop() // a server of the old release that hangs may apply a plain write twice
			hangAndResume(t, ring, ring[0], load)
			hangAndResume(t, ring, ring[1], load)
			if lists != nil {
				for _, d := range ring[1:] {
					restartWith(t, ring, d, was, func() { downgrade(t, d, was, 7) })
					lists.waitForProgress(t)
				}
				lists.end(t)
			}
			load.stop()
			work.end(t)
		})
	}
}

// restartWith restarts a server with another program, and calls stopped in between.
func restartWith(t *testing.T, ring []*chordd, d *chordd, program string, stopped func()) {
	t.Helper()
	if code := d.terminate(20 * time.Second); code != 0 {
		t.Fatalf("%s: exit code %d after SIGTERM, want 0", d.name, code)
	}
	stopped()
	d.program = program
	d.start()
	waitRecovered(t, ring)
}

// replaceProgram is like restartWith. It also checks that no other server is suspected meanwhile, and that no server at
// all is suspected once the ring has settled.
func replaceProgram(t *testing.T, ring []*chordd, d *chordd, program string, load *traffic, stopped func()) {
	t.Helper()
	logged := make(map[*chordd]int)
	for _, o := range ring {
		logged[o] = len(o.printed())
	}
	restartWith(t, ring, d, program, func() {
		stopped()
		logged[d] = len(d.printed())
	})
	load.waitServed(t, ring)

	// The log reports each peer only once in a while, whereas the metric counts every suspicion.
	before := figuresOf(t, ring)
	time.Sleep(2 * time.Second) // for several rounds of stabilization and gossip
	for o, after := range figuresOf(t, ring) {
		if n := after[peerFailures] - before[o][peerFailures]; n > 0 {
			t.Errorf("after the restart of %s, %s has suspected a running server %v times", d.name, o.name, n)
		}
		for line := range strings.Lines(o.printed()[logged[o]:]) {
			if peer := suspectIn(line); peer != "" && peer != d.listen {
				t.Errorf("during the restart of %s, %s has suspected a running server: %s", d.name, o.name, line)
			}
		}
	}
}

// hangAndResume pauses a server until all others suspect it, and then waits until it is a full member again.
func hangAndResume(t *testing.T, ring []*chordd, d *chordd, load *traffic) {
	t.Helper()
	others := slices.DeleteFunc(slices.Clone(ring), func(o *chordd) bool { return o == d })
	before := figuresOf(t, others)
	d.signal(platform.SIGSTOP)
	eventually(t, 20*time.Second, d.name+" is suspected", func() error {
		for o, after := range figuresOf(t, others) {
			if after[peerFailures] == before[o][peerFailures] {
				return fmt.Errorf("%s does not suspect it", o.name)
			}
		}
		return nil
	})
	load.waitServed(t, others)
	if !slices.ContainsFunc(others, func(o *chordd) bool { return o.hasSuspected(d) }) {
		t.Errorf("no log reports that %s was suspected", d.name)
	}
	d.signal(platform.SIGCONT)
	waitRecovered(t, ring)
	load.waitServed(t, ring)
}

const peerFailures = "chord_peer_failures_total"

// suspectIn returns the address of the peer that a log line reports as failed, or "" for any other line.
func suspectIn(line string) string {
	var entry struct{ Peer, Message string }
	_ = json.Unmarshal([]byte(line), &entry) // a line that is not JSON has no message
	if entry.Message == "a server is not responding" || entry.Message == "gossip: a server is reported dead" {
		return entry.Peer
	}
	return ""
}

// hasSuspected reports whether the server has ever logged the peer as failed.
func (d *chordd) hasSuspected(peer *chordd) bool {
	for line := range strings.Lines(d.printed()) {
		if suspectIn(line) == peer.listen {
			return true
		}
	}
	return false
}

// waitRecovered waits until all servers report that the next one may be stopped, and form one ring.
func waitRecovered(t *testing.T, ring []*chordd) {
	t.Helper()
	all := observe(t, ring)
	eventually(t, 30*time.Second, "recovered", func() error {
		var errs []error
		for _, d := range ring {
			_, err := d.get("/readyz?settled")
			errs = append(errs, err)
		}
		return errors.Join(append(errs, oneRing(t, all))...)
	})
}
