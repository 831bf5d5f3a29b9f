package main

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
)

// wrongFlags are the mistakes that a server can be started with. The list is independent of doctor's own.
var wrongFlags = map[string]func(*host.Config){
	"--replicas 1":     func(c *host.Config) { c.Replicas = 1 },
	"--replicas 2":     func(c *host.Config) { c.Replicas = 2 },
	"--replicas 5":     func(c *host.Config) { c.Replicas = 5 },
	"--write-quorum 3": func(c *host.Config) { c.WriteQuorum = 3 },
	"--sync never":     func(c *host.Config) { c.Sync = "never" },
	"--memcached-db 1": func(c *host.Config) { c.MemcachedDB = 1 },
	"--resp-sentinel-name other": func(c *host.Config) {
		c.RespSentinel, c.RespSingle, c.RespSentinelNames = "127.0.0.1:0", "127.0.0.1:0", []string{"other"}
	},
	"--tombstone-grace 1h":    func(c *host.Config) { c.TombstoneGrace = time.Hour },
	"--max-value-bytes 64KiB": func(c *host.Config) { c.MaxValueBytes = 64 << 10 },
}

// strike causes a random incident on a random machine. An incident returns false if it is impossible there.
func (d *drill) strike(first bool) {
	incidents := []func(*machine) bool{
		d.crashOne, d.cutPower, d.destroy, d.replaceDisk, d.replaceDisk, d.rollBack, d.fillDisk,
		d.flipBit, d.flipBit, d.flipBit, d.move, d.misconfigure, d.misconfigure,
	}
	if first { // it would erase the effects of earlier incidents
		incidents = append(incidents, d.interruptRestore, d.interruptRestore)
	}
	if d.allFaults {
		incidents = append(incidents, d.breakSector, d.breakSector, d.deleteLogs, d.spoilLogOrManifest, d.spoilLogOrManifest)
	}
	if d.allFaults && first { // these need a healthy ring
		incidents = append(incidents, d.deleteDirectory, d.clone)
	}
	for struck := false; !struck; {
		struck = oneOf(d.rand, incidents...)(oneOf(d.rand, d.where(func(*machine) bool { return true })...))
	}
}

// mayReturn starts a stopped server, or leaves that to the operator.
func (d *drill) mayReturn(m *machine) {
	d.exemptRollbacks()
	if d.rand.IntN(3) > 0 {
		d.logf("%v starts", m)
		d.start(m)
	}
}

func (d *drill) crashOne(m *machine) bool {
	if !m.running() {
		return false
	}
	d.logf("INCIDENT: %v crashes", m)
	d.crash(m)
	d.mayReturn(m)
	return true
}

// cutPower crashes all servers. Some machines do not survive that.
func (d *drill) cutPower(*machine) bool {
	d.logf("INCIDENT: all servers crash")
	d.crash(d.machines...)
	for _, m := range d.machines {
		if !m.destroyed && d.rand.IntN(3) == 0 {
			d.destroy(m)
		}
		if !m.destroyed {
			d.mayReturn(m)
		}
	}
	return true
}

// hasLastDisk reports whether no other machine is sure to remember the ring. Without any disk, there is no ring left
// to examine; interruptRestore covers that case.
func (d *drill) hasLastDisk(m *machine) bool {
	return len(d.where(func(other *machine) bool { return other != m && !other.lostData })) == 0
}

func (d *drill) loseDisk(m *machine) {
	d.crash(m)
	d.damage(func() { m.data, m.image, m.lostData = d.newDir(), "", true })
	m.full.Store(false)
}

func (d *drill) destroy(m *machine) bool {
	if d.hasLastDisk(m) {
		return false
	}
	d.logf("INCIDENT: %v is lost for good", m)
	d.loseDisk(m)
	m.destroyed = true
	return true
}

func (d *drill) replaceDisk(m *machine) bool {
	if d.hasLastDisk(m) {
		return false
	}
	d.logf("INCIDENT: %v gets an empty disk", m)
	d.loseDisk(m)
	d.mayReturn(m)
	return true
}

func (d *drill) rollBack(m *machine) bool {
	if m.image == "" {
		return false
	}
	d.logf("INCIDENT: %v gets an old image of its disk", m)
	d.crash(m)
	had, has := d.inspect(m.data), d.inspect(m.image)
	for i := range d.keys {
		// A lone server also forgets a write in a corrupt block, and that there was such a block.
		knew := had[i] || d.keys[i].destroyed && len(d.machines) == 1
		d.keys[i].rolledBack = d.keys[i].rolledBack || knew && !has[i]
	}
	m.data, m.image, m.lostData = m.image, "", true
	d.lastRollback = time.Now()
	d.mayReturn(m)
	return true
}

func (d *drill) fillDisk(m *machine) bool {
	d.logf("INCIDENT: the disk of %v is full", m)
	m.full.Store(true)
	return true
}

// flipBit corrupts a random record in a table. The server finds out only when it reads that block.
func (d *drill) flipBit(m *machine) bool { return d.flipRecord(m) != nil }

// flipRecord returns the byte that it has changed, or nil.
func (d *drill) flipRecord(m *machine) *diskByte {
	if !*drillFlips {
		return nil
	}
	synctest.Wait()
	tables, err := filepath.Glob(filepath.Join(m.data, "records", "*.sst"))
	d.must(err)
	for _, i := range d.rand.Perm(drillKeys) {
		for _, table := range tables {
			text, err := os.ReadFile(table)
			d.must(err)
			at := bytes.Index(text, drillValue(i, d.keys[i].acknowledged)[100:132])
			if at < 0 {
				continue
			}
			d.logf("INCIDENT: a bit of %s flips on %v", drillKeyName(i), m)
			text[at] ^= 1
			d.damage(func() { d.must(os.WriteFile(table, text, 0o600)) })
			return &diskByte{table, int64(at)}
		}
	}
	return nil
}

func (d *drill) move(m *machine) bool {
	d.crash(m)
	m.former, m.addr = append(m.former, m.addr), d.newAddr()
	// An empty server without --join at an address that no peer knows would simply be an unrelated ring.
	m.noJoin = len(d.machines) == 1
	d.logf("INCIDENT: %v moves to %v", m.former, m)
	d.mayReturn(m)
	return true
}

func (d *drill) misconfigure(m *machine) bool {
	// A flag is wrong only by comparison with the other servers.
	if len(d.where(func(other *machine) bool { return other != m && other.wrongFlag == "" })) == 0 {
		return false
	}
	m.wrongFlag = oneOf(d.rand, slices.Sorted(maps.Keys(wrongFlags))...)
	d.logf("INCIDENT: %v restarts with %s", m, m.wrongFlag)
	d.shutDown(m)
	d.exemptRollbacks()
	d.start(m)
	return true
}

// interruptRestore replaces all disks after a snapshot, and breaks off the restore of that snapshot.
func (d *drill) interruptRestore(m *machine) bool {
	d.logf("INCIDENT: all disks are lost, and the restore is interrupted")
	exit, out, errs := d.chord("snapshot", "save", "-", "--server", m.addr)
	if exit != cli.ExitOK {
		d.t.Fatal(errs)
	}
	d.snapshot = []byte(out)
	d.crash(d.machines...)
	for _, m := range d.machines {
		m.data, m.image = d.newDir(), ""
	}
	d.createRing()
	if d.restore(m, d.snapshot[:len(out)-oneOf(d.rand, 1, len(out)/2)]) {
		d.t.Fatal("a part of a snapshot was restored without an error")
	}
	return true
}
