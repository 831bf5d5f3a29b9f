package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// This file has the drill's incidents with failing disks, deleted files and copied directories.

// noticeDeletion exceeds the two seconds after which a store checks its files.
const noticeDeletion = 3 * time.Second

// canDeleteOpenFiles is false on Windows, which protects the files of a running server.
const canDeleteOpenFiles = runtime.GOOS != "windows"

// diskByte is one byte of a file.
type diskByte struct {
	path string
	at   int64
}

func (f drillDisk) Open(path string, opts ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.Open(path, opts...)
	if err != nil {
		return nil, err
	}
	return drillFile{file, path, f.m}, nil
}

type drillFile struct {
	vfs.File
	path string
	m    *machine
}

func (f drillFile) ReadAt(b []byte, offset int64) (int, error) {
	bad := f.m.badSector.Load()
	hit := bad != nil && bad.path == f.path && offset <= bad.at && bad.at < offset+int64(len(b))
	if hit || f.m.readsFail.Load() {
		return 0, syscall.EIO
	}
	return f.File.ReadAt(b, offset)
}

// breakSector makes a record unreadable. The flipped bit hides the record from drill.inspect too.
func (d *drill) breakSector(m *machine) bool {
	flipped := d.flipRecord(m)
	if flipped == nil {
		return false
	}
	d.logf("INCIDENT: that sector is unreadable")
	m.badSector.Store(flipped)
	return true
}

// deleteLogs excuses no loss, because the server has the writes in memory.
func (d *drill) deleteLogs(m *machine) bool {
	if !canDeleteOpenFiles || d.clusterOf(m) != d.cluster {
		return false
	}
	d.logf("INCIDENT: a cleanup job deletes the logs of %v", m)
	synctest.Wait()
	logs, err := filepath.Glob(filepath.Join(m.data, "records", "*.log"))
	d.must(err)
	for _, log := range logs {
		d.must(os.Remove(log))
	}
	time.Sleep(noticeDeletion)
	d.crashOne(m)
	return true
}

func (d *drill) deleteDirectory(m *machine) bool {
	if !canDeleteOpenFiles || d.hasLastDisk(m) {
		return false
	}
	d.logf("INCIDENT: the data directory of %v is deleted", m)
	d.damage(func() {
		synctest.Wait() // a new file would make RemoveAll fail
		d.must(os.RemoveAll(m.data))
	})
	select {
	case <-m.done:
	case <-time.After(noticeDeletion + 2*d.config(m).StopTimeout):
		d.t.Fatalf("%v runs without its data directory", m)
	}
	m.data, m.image, m.lostData = d.newDir(), "", true
	return true
}

func (d *drill) clone(m *machine) bool {
	d.wantCopyRejected(m, len(d.machines) > 1 && d.bootstrap == 0)
	d.mayReturn(m)
	return true
}

// wantCopyRejected starts an old copy of a running server, and starts it again after the original has crashed. Without
// --join, the copy learns of the original only through the other servers.
func (d *drill) wantCopyRejected(m *machine, noJoin bool) {
	twin := &machine{addr: d.newAddr(), data: d.copyOf(m.image), noJoin: noJoin}
	defer d.crash(twin)
	d.logf("INCIDENT: a copy of %v starts at %v, and the original then crashes", m, twin)
	had := d.inspect(twin.data)
	wantRejected := func() {
		d.start(twin)
		time.Sleep(2 * time.Second) // the second attempt to join begins within 200 ms
		if twin.running() || !errors.Is(twin.exit, node.ErrTaken) || d.inspect(twin.data) != had {
			d.t.Fatal("the copy has not exited with its data")
		}
	}
	wantRejected()
	d.wantExit(cli.ExitOK, m, "get", string(drillKeyName(1)))
	d.crash(m)
	wantRejected()
}

func TestCopyOfAServerStaysOut(t *testing.T) {
	testtier.FullOnly(t)
	for _, noJoin := range []bool{true, false} {
		memnet.Run(t, fmt.Sprint("without --join: ", noJoin), func(t *testing.T) {
			d := newDrill(t, 1)
			d.build(3, !noJoin)
			d.wantCopyRejected(d.machines[0], noJoin)
			d.move(d.machines[0]) // neither a restart nor a new address makes the original a copy
			d.operate()
			d.checkService()
		})
	}
}

func TestDoctorReportsFailingDisks(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(3, true)
		m, other := d.machines[0], d.machines[1]
		m.readsFail.Store(true)
		for range 3 {
			d.scrub()
		}
		d.wantFinding(other, "disk-errors", doctor.Soon)
		d.wantFinding(other, "corrupt", doctor.OK)
		m.readsFail.Store(false)
		if deleted := d.deleteDirectory(m); deleted {
			time.Sleep(5 * time.Second)
			wantContains(t, fmt.Sprint(d.doctor(other).Findings), m.addr+" has exited after a fatal error", "records was deleted")
			d.checkService()
		}
	})
}

// The server needs a new log before it has noticed that its directory is gone. It runs in the test's process, as it
// would in a program that embeds it.
func TestDoctorLearnsOfFailedLogRotation(t *testing.T) {
	testtier.FullOnly(t)
	if !canDeleteOpenFiles {
		t.Skip("Windows does not let another program delete the store's open files")
	}
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 1)
		d.build(3, true)
		m := d.machines[0]
		synctest.Wait()
		d.must(os.RemoveAll(m.data))
		var err error
		for i := 0; i < 100 && err == nil; i++ { // more than any memtable holds
			_, err = m.records.Apply([]node.Record{{Key: fmt.Append(nil, i), Value: make([]byte, 1<<20), Version: node.Version{Time: 1, Origin: 1}}})
		}
		wantContains(t, fmt.Sprint(err), "records was deleted")
		<-m.done
		time.Sleep(5 * time.Second)
		wantContains(t, fmt.Sprint(d.doctor(d.machines[1]).Findings), m.addr+" has exited after a fatal error", "records was deleted")
	})
}

// A ring repairs a bad sector by itself. A lone server needs chord recover.
func TestDrillOfBadSector(t *testing.T) {
	testtier.FullOnly(t)
	for _, servers := range []int{1, 3} {
		memnet.Run(t, fmt.Sprint(servers), func(t *testing.T) {
			d := newDrill(t, 1)
			d.build(servers, true)
			m := d.machines[0]
			d.crash(m)
			d.breakSector(m)
			d.start(m)
			time.Sleep(5 * time.Second)
			d.scrub()
			time.Sleep(20 * time.Second)
			d.wantFinding(m, "corrupt", doctor.Soon)
			if servers == 1 {
				d.operate()
			}
			d.checkService()
		})
	}
}
