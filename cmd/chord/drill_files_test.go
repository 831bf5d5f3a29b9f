package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// spoilLogOrManifest damages a file of a crashed server. The server either has all its records, or refuses to start. In
// that case, the operator moves its store away, as the error advises.
func (d *drill) spoilLogOrManifest(m *machine) bool {
	if d.hasLastDisk(m) || d.clusterOf(m) != d.cluster {
		return false
	}
	d.crash(m)
	records, had := filepath.Join(m.data, "records"), d.inspect(m.data)
	files, err := filepath.Glob(filepath.Join(records, oneOf(d.rand, "*.log", "MANIFEST-*")))
	d.must(err)
	newest := files[len(files)-1]
	d.damage(func() {
		damage, err := spoil.Any(newest, d.rand)
		d.must(err)
		d.logf("INCIDENT: %v crashes, and %s has a %v", m, filepath.Base(newest), damage)
		if _, err := store.Inspect(d.t.Context(), m.data, new(atomic.Int64)); !errors.Is(err, node.ErrCorrupt) {
			if d.inspect(m.data) != had {
				d.t.Fatal("the store opens without some of its records")
			}
			return
		}
		d.start(m)
		time.Sleep(time.Millisecond)
		if m.running() || !strings.Contains(m.exit.Error(), "move the directory "+records) {
			d.t.Fatal("the server has not refused its store with a remedy")
		}
		d.must(os.Rename(records, d.newDir()))
		m.image, m.lostData = "", true
		m.badSector.Store(nil) // the new store reuses the names of the tables
	})
	d.mayReturn(m)
	return true
}

// Only two servers have the latest writes, and one of them returns first, with a damaged file.
func TestDrillOfDamagedLogOrManifest(t *testing.T) {
	testtier.FullOnly(t)
	for seed := range uint64(4) {
		memnet.Run(t, "", func(t *testing.T) {
			d := newDrill(t, seed)
			d.build(3, true)
			d.crash(d.machines[2])
			time.Sleep(10 * time.Second)
			d.write(drillKeys / 4)
			d.crash(d.machines[1])
			d.spoilLogOrManifest(d.machines[0])
			d.start(d.machines[2])
			time.Sleep(10 * time.Second)
			d.operate()
			d.checkService()
		})
	}
}
