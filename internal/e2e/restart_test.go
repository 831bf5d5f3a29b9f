package e2e

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

// TestRestartOfOneOfFive has one of five processes restart, after SIGTERM and after SIGKILL, while a thousandth more is
// written. What reaches its disk when it is back is what it missed: less than 2 % of what it holds. Without --grace, or
// if it is away for longer than others wait, these make the copies that are missing, each once, and nothing else is
// moved; else nothing but what was missed. With CHORD_LONG=1: a million keys, and restarts that take 5 s and a minute.
func TestRestartOfOneOfFive(t *testing.T) {
	fullTier(t)
	for _, grace := range []string{"0s", "10m"} {
		t.Run("grace "+grace, func(t *testing.T) {
			if !testtier.Long() {
				t.Parallel() // most of the time is waiting
			}
			restartOneOfFive(t, grace)
		})
	}
}

func restartOneOfFive(t *testing.T, grace string) {
	keys, absences := 20_000, []time.Duration{0}
	if testtier.Long() {
		keys, absences = 1_000_000, []time.Duration{0, 5 * time.Second, time.Minute}
	}
	ring := startRing(t, 5, "--grace", grace)
	want := numbered("key", keys)
	importAll(t, ring[0], want)
	waitSettled(t, ring...)
	waitRecords(t, ring, replicas*len(want))
	waitStill(t, ring)
	terminate := func(d *chordd) {
		if code := d.terminate(20 * time.Second); code != 0 {
			t.Errorf("exit code %d", code)
		}
	}
	others := rand.New(rand.NewPCG(testSeed(t), 0)).Perm(len(ring) - 1) // each once, or its grace period would run on
	for _, absence := range absences {
		for i, r := range []restart{{signal: "SIGTERM", stop: terminate}, {signal: "SIGKILL", stop: (*chordd).kill}} {
			t.Run(fmt.Sprintf("%s for %v", r.signal, absence), func(t *testing.T) {
				r.waits, r.absence, r.missed = grace != "0s", absence, numbered(t.Name(), keys/1000)
				maps.Copy(want, r.missed)
				r.check(t, ring, ring[1+others[i]], len(want))
			})
		}
	}
	checkExport(t, ring[0], want)
}

// TestLostDisk has one of five processes start with an empty disk, and killed while it copies its share. When it is
// back it copies the rest, and brings nothing back that was deleted or replaced meanwhile.
func TestLostDisk(t *testing.T) {
	fullTier(t)
	t.Parallel() // most of the time is waiting
	ring := startRing(t, 5, "--grace", "1s")
	want := numbered("key", 20_000)
	importAll(t, ring[0], want)
	waitHeld(t, ring, want)

	d := ring[4]
	d.kill()
	if err := os.RemoveAll(d.data); err != nil {
		t.Fatal(err)
	}
	d.start("--join", ring[0].listen, "--repair-rate", "200000")
	eventually(t, time.Minute, "it copies", func() error {
		if !d.stores(1000) {
			return errors.New("it has fewer than 1,000 records")
		}
		return nil
	})
	if _, err := d.get("/readyz?settled"); err == nil {
		t.Error("it is settled, with a part of its share")
	}
	d.kill()
	for key := range numbered("key", 20) {
		mustChord(t, "del", "--server", ring[0].listen, key)
		delete(want, key)
	}
	changed := map[string]string{}
	for key := range want {
		if len(changed) < 200 {
			changed[key] = "another"
		}
	}
	maps.Copy(want, changed)
	importAll(t, ring[0], changed)

	d.start("--join", ring[0].listen)
	waitReady(t, d)
	waitRecords(t, ring, replicas*20_000) // deletes too
	checkExport(t, d, want)
}

// waitStill waits until processes have neither moved nor dropped records for longer than it takes them to look for
// some.
func waitStill(t *testing.T, ring []*chordd) {
	t.Helper()
	busy := func() (sum float64) {
		for _, f := range figuresOf(t, ring) {
			sum += f["chord_repair_sent_bytes_total"] + f["chord_repair_received_bytes_total"] + f["chord_records_dropped_total"]
		}
		return sum
	}
	before := busy()
	eventually(t, time.Minute, "still", func() error {
		time.Sleep(6 * time.Second)
		was := before
		if before = busy(); before != was {
			return fmt.Errorf("%.0f bytes moved, or records dropped, in six seconds", before-was)
		}
		return nil
	})
}

// restart is a way for a process to be away for a while.
type restart struct {
	signal  string
	stop    func(*chordd)
	absence time.Duration
	waits   bool              // the others do, before they make the copies that are missing
	missed  map[string]string // what is written meanwhile
}

// check restarts a process of a ring that has so many keys in the end.
func (r *restart) check(t *testing.T, ring []*chordd, d *chordd, keys int) {
	printed := make(map[*chordd]int)
	for _, o := range ring {
		printed[o] = len(o.printed())
	}
	before := figuresOf(t, ring)
	stopped := time.Now()
	r.stop(d)
	time.Sleep(r.absence)
	importAll(t, ring[0], r.missed)
	absent := figuresOf(t, ring)
	d.start("--join", ring[0].listen)
	waitReady(t, ring...)
	away := time.Since(stopped)
	waitSettled(t, ring...)
	waitRecords(t, ring, replicas*keys)
	after := figuresOf(t, ring)

	const each = len("key-0000000") + len("value 0000000") + 64 // bytes of a record as repair counts them
	holds := before[d]["chord_store_records"] * float64(each)
	moved := func(f figures) float64 {
		return f["chord_repair_sent_bytes_total"] + f["chord_repair_received_bytes_total"]
	}
	share := func(bytes float64) string { return fmt.Sprintf("%.0f bytes (%.2f %%)", bytes, 100*bytes/holds) }
	all := moved(after[d])
	for _, o := range ring {
		if o != d {
			all += moved(after[o]) - moved(before[o])
			t.Logf("%s moved %s while %s was away, %s since", o.name, share(moved(absent[o])-moved(before[o])), d.name, share(moved(after[o])-moved(absent[o])))
		}
	}
	disk := after[d]["chord_store_log_input_bytes_total"]
	t.Logf("%s, which holds %.0f bytes, wrote %s to its log since; all together moved %s", d.name, holds, share(disk), share(all))
	const promises = 40 << 10 // for the about 24 key ranges that it replicates, however many records they contain
	// On a busy machine, a healthy server can be suspected too. Its records may then move away and back.
	var excused float64
	for _, o := range ring {
		if o != d && suspected(o, printed) {
			t.Logf("%s was suspected although it was running", o.name)
			excused += 2 * (before[o]["chord_store_records"]*float64(each) + promises)
		}
	}
	if disk > holds/50+promises+excused {
		t.Errorf("%s wrote %s, want at most 2%% besides its promises", d.name, share(disk))
	}
	most := 1.05                         // of what it holds
	if r.waits && away < 3*time.Second { // for which others wait at least, however little there is to copy
		most = 0.02
	}
	if all > holds*most+excused {
		t.Errorf("%s were moved, want %g of what %s holds at most: it was away for %v", share(all), most, d.name, away)
	}
}

// suspected reports whether any server has logged, after the given offset in its log, that d does not respond.
func suspected(d *chordd, since map[*chordd]int) bool {
	for o, n := range since {
		for line := range strings.Lines(o.printed()[n:]) {
			if strings.Contains(line, "a server is not responding") && strings.Contains(line, `"peer":"`+d.listen) {
				return true
			}
		}
	}
	return false
}

// printed returns all that a process has printed so far.
func (d *chordd) printed() string {
	text, err := os.ReadFile(d.log)
	if err != nil {
		d.t.Fatal(err)
	}
	return string(text)
}

// numbered returns n keys with values.
func numbered(name string, n int) map[string]string {
	pairs := make(map[string]string, n)
	for i := range n {
		pairs[fmt.Sprintf("%s-%07d", name, i)] = fmt.Sprintf("value %07d", i)
	}
	return pairs
}
