package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// flipDuringRestart corrupts one server's tables while another server is down. Both then start, in either order, and the
// ring must heal without an operator.
func flipDuringRestart(e *engagement) {
	damaged, other := e.flipWhileDown()
	order := []*chordd{damaged, other}
	e.rng.Shuffle(2, func(i, j int) { order[i], order[j] = order[j], order[i] })
	for _, d := range order {
		d.start(e.join(d)...)
		time.Sleep(e.between(0, 3*time.Second))
	}
	e.awaitRefilled(damaged, func() {})
}

// flipDuringRebuild is like flipDuringRestart, but the other server has lost its records. Some keys then have one intact
// replica, and need "chord recover". That replica has every write, so none may be lost.
func flipDuringRebuild(e *engagement) {
	damaged, other := e.flipWhileDown()
	if err := os.RemoveAll(filepath.Join(other.data, "records")); err != nil {
		e.Fatal(err)
	}
	damaged.start(e.join(damaged)...)
	other.start(e.join(other)...)
	waitReady(e.T, e.ring...)
	e.awaitRefilled(damaged, func() {
		time.Sleep(5 * time.Second)
		e.Logf("%+v", chord(e.T, "recover", "--yes", "--server", damaged.listen)) // It does nothing if no key is unavailable.
	})
}

// flipWhileDown stops two servers, one after the other, and corrupts the tables of the second.
func (e *engagement) flipWhileDown() (damaged, other *chordd) {
	e.work.fill(e.T, 3000)
	chosen := e.rng.Perm(len(e.ring))
	damaged, other = e.ring[chosen[0]], e.ring[chosen[1]]
	other.kill()
	more(e.T, e.work, enoughAfter, "writes that one server misses")
	for range 2 { // A start moves the log into a table.
		damaged.kill()
		damaged.start(e.join(damaged)...)
		waitReady(e.T, damaged)
	}
	damaged.kill()
	spoilFiles(e, damaged, "*.sst")
	return damaged, other
}

// awaitRefilled waits until a server has found its corruption, and lacks no records any more.
func (e *engagement) awaitRefilled(d *chordd, meanwhile func()) {
	eventually(e.T, 2*time.Minute, "the corrupt blocks are repaired", func() error {
		meanwhile()
		metrics, err := d.get("/metrics")
		switch {
		case err != nil:
			return err
		case strings.Contains(metrics, "\nchord_store_corrupt_reads_total 0\n"):
			return errors.New("the server has not met the corruption")
		case !strings.Contains(metrics, "\nchord_store_lost_stretches 0\n"):
			return errors.New("the server lacks records")
		}
		_, err = d.get("/readyz?settled")
		return err
	})
}
