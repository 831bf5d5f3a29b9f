package archive

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// pendingName is the directory of the records that wait for their replay. Earlier releases know only "set-aside".
const pendingName = "set-aside-pending"

// offlineName is the directory of the writes that a peer has accepted offline. Earlier releases leave it alone.
const offlineName = "offline-writes"

// replacedName is the directory of the old versions of chunked values. It is safe to delete, and never salvaged.
const replacedName = "replaced-values"

// InMemory returns stores that count toward a memory limit.
func InMemory(capacity *store.Capacity) setaside.Media {
	m := setaside.InMemory(func() node.Store { return store.NewMemoryIn(capacity) })
	return setaside.Media{Unmerged: m, Pending: m, Conflicts: m, Offline: m, Replaced: m}
}

// OnDisk returns the stores in a data directory.
func OnDisk(data string) setaside.Media {
	dirs := Directories(data)
	return setaside.Media{
		Unmerged: directory(dirs[0]), Pending: directory(dirs[1]), Conflicts: directory(dirs[2]), Offline: directory(dirs[3]),
		Replaced: directory(filepath.Join(data, replacedName)),
	}
}

// Directories returns the paths of the stores whose records may have no other copy. They need not exist.
func Directories(data string) []string {
	return []string{
		filepath.Join(data, "set-aside"), filepath.Join(data, pendingName), filepath.Join(data, "set-aside-conflicts"),
		filepath.Join(data, offlineName),
	}
}

// OfflineWrites returns the path of the offline writes in a data directory, and whether it exists.
func OfflineWrites(data string) (path string, exists bool) {
	path = filepath.Join(data, offlineName)
	return path, directory(path).Exists()
}

// MovePending moves the pending records of a server that starts over, so that they are not replayed into another ring.
func MovePending(data, to string) error {
	for _, name := range []string{pendingName, offlineName} {
		if err := platform.Rename(filepath.Join(data, name), filepath.Join(to, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// directory is a setaside.Medium.
type directory string

func (d directory) Exists() bool {
	_, err := os.Stat(string(d))
	return !errors.Is(err, fs.ErrNotExist)
}

func (d directory) Open() (node.Store, error) {
	opts := store.DefaultPebbleOptions()
	opts.CacheBytes, opts.MemTableBytes, opts.OpenTables = 1<<20, 4<<20, 64
	opts.BallastBytes, opts.ScrubInterval = 0, 0
	opts.Fatal = func(error) {} // All later calls fail, and the server can do without this store.
	records, err := store.OpenPebble(string(d), opts)
	if errors.Is(err, node.ErrCorrupt) {
		err = d.withRemedy(err)
	}
	return records, err
}

func (d directory) Explain(corrupt node.Store) error {
	if records, ok := corrupt.(*store.Pebble); ok && records.LastCorruptFile() != "" {
		return d.withRemedy(fmt.Errorf("%w: a part of the file %s is unreadable", node.ErrCorrupt, records.LastCorruptFile()))
	}
	return d.withRemedy(node.ErrCorrupt) // for example, an earlier run has removed the corrupt block
}

func (d directory) withRemedy(corrupt error) error {
	what := "set aside"
	if filepath.Base(string(d)) == offlineName {
		what = "written offline"
	}
	return fmt.Errorf(`%w; to keep the readable records that were %s in %s, stop the server and run "chordd salvage %s"`,
		corrupt, what, string(d), shell.Quote(string(d)))
}

// Remove renames the directory first, because a crash must not leave half a store, which could not be opened.
func (d directory) Remove() error {
	removed := string(d) + ".removed"
	if err := os.RemoveAll(removed); err != nil || !d.Exists() {
		return err
	}
	if err := platform.Rename(string(d), removed); err != nil {
		return err
	}
	return os.RemoveAll(removed)
}
