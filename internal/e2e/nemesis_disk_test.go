package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/testutil/spoil"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// spoilTables stops a process, changes bytes in its tables, and starts it again: what it cannot read it gets from the
// others, and nobody hears that it does not exist.
func spoilTables(e *engagement) {
	e.work.fill(e.T, 3000)
	d := e.any()
	for range 2 { // what is in the log is in a table after the next start
		e.end(d)
		e.back(d)
	}
	e.end(d)
	spoilFiles(e, d, "*.sst")
	e.back(d)
	eventually(e.T, time.Minute, "has all that was lost", func() error {
		metrics, err := d.get("/metrics")
		if err == nil && !strings.Contains(metrics, "\nchord_store_lost_stretches 0\n") {
			err = errors.New("something is lost")
		}
		return err
	})
}

// spoilNewest stops a server, and damages the newest of its files that match a pattern. Unless that has hit only unused
// bytes, the server refuses to start. Without its store, it gets its records from the other servers.
func spoilNewest(e *engagement, pattern string, stop func(*chordd)) {
	e.work.fill(e.T, 3000)
	d := e.any()
	e.withoutClients(func() { // the damage could otherwise hit a write that is not synced yet
		waitSettled(e.T, e.ring...)
		stop(d)
	})
	had, err := store.Inspect(e.Context(), d.data, new(atomic.Int64))
	if err != nil {
		e.Fatal(err)
	}
	file := slices.Max(e.filesOf(d, pattern))
	damage, err := spoil.Any(file, e.rng)
	if err != nil {
		e.Fatal(err)
	}
	e.Logf("%s has a %v", file, damage)
	if has, err := store.Inspect(e.Context(), d.data, new(atomic.Int64)); err == nil {
		if has.Records < had.Records {
			e.Errorf("the store opens with %d of %d records", has.Records, had.Records)
		}
		e.back(d)
		return
	}
	d.start(e.join(d)...)
	if code := d.wait(20 * time.Second); code == 0 || !strings.Contains(d.tail(2<<10), filepath.Base(file)) {
		e.Errorf("exit code %d with a damaged file:\n%s", code, d.tail(2<<10))
	}
	if err := os.Rename(filepath.Join(d.data, "records"), filepath.Join(d.data, "records-damaged")); err != nil {
		e.Fatal(err)
	}
	e.back(d)
}

// spoilFiles changes a byte in every 64 KiB of some of a stopped process's files.
func spoilFiles(e *engagement, d *chordd, pattern string) {
	for _, file := range e.filesOf(d, pattern) {
		content, err := os.ReadFile(file)
		if err != nil {
			e.Fatal(err)
		}
		for at := 0; at < len(content)*3/4; at += 64 << 10 { // what comes last finds the rest
			content[at+e.rng.IntN(min(64<<10, len(content)*3/4-at))] ^= byte(1 + e.rng.IntN(255))
		}
		if err := os.WriteFile(file, content, 0o644); err != nil {
			e.Fatal(err)
		}
		e.Logf("%s: changed bytes of %s, %d bytes", d.name, filepath.Base(file), len(content))
	}
}

// twins starts a copy of a server beside it. The copy must exit, and must not start while the original is down either.
func twins(e *engagement) {
	d := e.any()
	d.kill()
	twin := newChordd(e.T, "twin of "+d.name, d.args...)
	if err := os.CopyFS(twin.data, os.DirFS(d.data)); err != nil {
		e.Fatal(err)
	}
	e.back(d)
	wantRejected := func() {
		twin.start("--join", e.any().listen)
		if code := twin.wait(20 * time.Second); code == 0 || !strings.Contains(twin.tail(2<<10), node.ErrTaken.Error()) {
			e.Errorf("the copy has exited with code %d:\n%s", code, twin.tail(2<<10))
		}
	}
	wantRejected()
	d.kill()
	wantRejected()
	e.back(d)
}

// deleteLogs deletes the logs of all running servers, and kills the servers once they have noticed.
func deleteLogs(e *engagement) {
	e.work.fill(e.T, 1000)
	e.withoutClients(func() { // a server that fills its log replaces it without noticing
		for _, d := range e.ring {
			for _, log := range e.filesOf(d, "*.log") {
				if err := os.Remove(log); err != nil {
					e.Fatal(err)
				}
			}
		}
		for _, d := range e.ring {
			eventually(e.T, time.Minute, "has replaced its logs", func() error {
				if !strings.Contains(d.tail(64<<10), "their writes were saved from memory") {
					return errors.New(d.name + " has not noticed")
				}
				return nil
			})
		}
	})
	killAll(e)
}

// deleteDirectory deletes the data directory of a running server, which must exit. An empty server replaces it.
func deleteDirectory(e *engagement) {
	d := e.any()
	eventually(e.T, 20*time.Second, "deleted", func() error { return os.RemoveAll(d.data) }) // the server may add a file meanwhile
	if code := d.wait(time.Minute); code == 0 {
		e.Errorf("%s has exited with code 0 without its data directory", d.name)
	}
	e.wantNoPanic(d)
	e.back(d)
}

func (e *engagement) wantNoPanic(d *chordd) {
	if log := d.tail(1 << 20); strings.Contains(log, "panic: ") {
		e.Errorf("%s has panicked:\n%s", d.name, log)
	}
}

func (e *engagement) withoutClients(f func()) {
	e.work.quiet.Lock()
	defer e.work.quiet.Unlock()
	f()
}

// filesOf returns the paths of some files of a server's store, oldest first.
func (e *engagement) filesOf(d *chordd, pattern string) []string {
	files, err := filepath.Glob(filepath.Join(d.data, "records", pattern))
	if err != nil || len(files) == 0 {
		e.Fatal("no files like", pattern, err)
	}
	return files
}
