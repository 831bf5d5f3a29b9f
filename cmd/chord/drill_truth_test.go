package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// This file keeps track of what clients were promised, and compares that with the disks.

const drillKeys = 160

// drillKey is the history of a key. Its writes are numbered from 1.
type drillKey struct {
	acknowledged, attempted uint64

	// The rest describes the last acknowledged write.
	destroyed  bool // an incident has taken its last copy
	reported   bool // chord doctor has reported a loss since then
	rolledBack bool // a disk has forgotten it
	exempt     bool // no server could notice that rollback; see docs/limits.md
}

func drillKeyName(i int) []byte { return fmt.Append(nil, "key", i) }

// drillValue is incompressible, so that it can be found in a table.
func drillValue(key int, write uint64) []byte {
	value := make([]byte, 600)
	_, _ = rand.NewChaCha8([32]byte{byte(key), byte(write)}).Read(value) // never fails
	binary.BigEndian.PutUint64(value, write)
	return value
}

// current reports whether value is that of the key's last acknowledged write, or of a later attempt.
func (d *drill) current(key int, value []byte) bool {
	if len(value) < 8 {
		return false
	}
	write := binary.BigEndian.Uint64(value)
	return write >= d.keys[key].acknowledged && bytes.Equal(value, drillValue(key, write))
}

// deletion returns the number of the write that deletes a key, or 0 if none does.
func (d *drill) deletion(key int) uint64 {
	if !d.allFaults || key%3 != 0 {
		return 0
	}
	return uint64(2 + key%2)
}

// mayBeDeleted reports whether a key's last acknowledged write, or a later attempt, is a delete.
func (d *drill) mayBeDeleted(key int) bool {
	write := d.deletion(key)
	return write > 0 && d.keys[key].acknowledged <= write && write <= d.keys[key].attempted
}

// write overwrites or deletes n random keys, and returns how many writes were acknowledged.
func (d *drill) write(n int) int {
	members := d.members()
	if len(members) == 0 {
		return 0
	}
	c := d.client(oneOf(d.rand, members...))
	defer c.Close()
	ctx, cancel := context.WithTimeout(d.t.Context(), 2*time.Second)
	defer cancel()
	var writes sync.WaitGroup
	var done atomic.Int64
	for _, i := range d.rand.Perm(drillKeys)[:n] {
		writes.Go(func() {
			k := &d.keys[i]
			k.attempted++
			var err error
			if k.attempted == d.deletion(i) {
				_, err = c.Delete(ctx, drillKeyName(i), node.LevelQuorum)
			} else {
				_, err = c.Put(ctx, drillKeyName(i), drillValue(i, k.attempted), node.LevelQuorum)
			}
			if err == nil {
				*k = drillKey{acknowledged: k.attempted, attempted: k.attempted}
				done.Add(1)
			}
		})
	}
	writes.Wait()
	d.logf("%d of %d writes are acknowledged", done.Load(), n)
	return int(done.Load())
}

// inspect reports which keys are current and intact in a data directory. It reads a copy, so that it bypasses the
// server's caches, and reveals no corruption to the server.
func (d *drill) inspect(data string) (has [drillKeys]bool) {
	path := filepath.Join(data, "records")
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return has
	}
	o := store.DefaultPebbleOptions()
	o.BallastBytes, o.CacheBytes, o.MemTableBytes, o.ScrubInterval, o.Sync = 0, 0, 256<<10, 0, store.SyncNever
	records, err := store.OpenPebble(d.copyOf(path), o)
	d.must(err)
	for i := range has {
		r, _, err := records.GetAt(ring.BySlot.Of(drillKeyName(i)), drillKeyName(i))
		if !errors.Is(err, node.ErrCorrupt) {
			d.must(err)
			has[i] = d.current(i, r.Value) || r.Tombstone && d.mayBeDeleted(i)
		}
	}
	d.must(records.Close())
	return has
}

// copies counts the current copies of each key on the machines' disks.
func (d *drill) copies(machines []*machine) (n [drillKeys]int) {
	for _, m := range machines {
		for i, has := range d.inspect(m.data) {
			if has {
				n[i]++
			}
		}
	}
	return n
}

// damage applies a change to the disks, and notes the keys whose last copy it takes. A key that the servers have lost
// by themselves is not excused by that.
func (d *drill) damage(change func()) {
	before := d.copies(d.machines)
	change()
	for i, after := range d.copies(d.machines) {
		if before[i] > 0 && after == 0 && d.snapshot == nil {
			d.keys[i].destroyed = true
		}
	}
	d.exemptRollbacks()
}

// exemptRollbacks exempts the writes that a disk has forgotten, unless a majority of three replicas still serves them.
func (d *drill) exemptRollbacks() {
	needed := 2
	if len(d.machines) == 2 { // every quorum includes the other server
		needed = 1
	}
	copies := sync.OnceValue(func() [drillKeys]int { return d.copies(d.where((*machine).running)) })
	for i := range d.keys {
		if k := &d.keys[i]; k.rolledBack && copies()[i] < needed {
			k.exempt = true
		}
	}
}

// scrub makes every running server read all its records.
func (d *drill) scrub() {
	for _, m := range d.where((*machine).running) {
		m.mu.Lock()
		records := m.records
		m.mu.Unlock()
		if _, err := records.Scrub(d.t.Context()); err != nil {
			d.logf("scrub of %v: %v", m, err)
		}
	}
}

// checkHealthy fails the test unless the ring is as healthy as chord doctor has just said.
func (d *drill) checkHealthy(members []*machine) {
	if d.snapshot != nil {
		d.t.Fatal(`"healthy", but the restore has not succeeded`)
	}
	replicas := 0
	for _, m := range members {
		replicas = max(replicas, min(d.config(m).Replicas, len(members)))
	}
	wrong := map[string][]string{}
	for i, n := range d.copies(members) {
		k, problem := &d.keys[i], ""
		switch {
		case n >= replicas:
			k.rolledBack = false
		case k.exempt:
		case d.mayBeDeleted(i): // a purge or a restore leaves no tombstone; checkService notices if the key is back
		case k.rolledBack && n > 0 && time.Since(d.lastRollback) < 2*d.config(members[0]).RepairEvery: // unnoticed so far
		case n > 0:
			problem = fmt.Sprintf("have %d of %d replicas", n, replicas)
		case !k.destroyed:
			problem = "are lost, although a copy had survived"
		case !k.reported:
			problem = "are lost, and no finding has said so"
		}
		if problem != "" {
			wrong[problem] = append(wrong[problem], string(drillKeyName(i)))
		}
	}
	for problem, keys := range wrong {
		d.t.Errorf(`"healthy", but %d keys %s: %.100s`, len(keys), problem, fmt.Sprint(keys))
	}
	for _, m := range members {
		if m.wrongFlag != members[0].wrongFlag {
			d.t.Errorf(`"healthy", but %v has the flag %q, and %v has %q`, m, m.wrongFlag, members[0], members[0].wrongFlag)
		}
	}
	if d.t.Failed() {
		d.t.FailNow()
	}
}

// checkService checks that clients can read every surviving write, and can write every key.
func (d *drill) checkService() {
	c := d.client(oneOf(d.rand, d.members()...))
	defer c.Close()
	for i, k := range d.keys {
		r, err := c.Get(d.t.Context(), drillKeyName(i), node.LevelQuorum)
		excused := k.destroyed || k.exempt || !r.Found && d.mayBeDeleted(i)
		if err != nil || !excused && !d.current(i, r.Value) {
			d.t.Fatalf("get %s: got write %.8x, %v, want write %d", drillKeyName(i), r.Value, err, k.acknowledged)
		}
	}
	if d.write(drillKeys) < drillKeys {
		d.t.Fatal("the healthy ring rejects writes")
	}
}
