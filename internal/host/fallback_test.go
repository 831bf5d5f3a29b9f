package host

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// fixedSpaceFS is a file system that always reports the same free space.
type fixedSpaceFS struct {
	vfs.FS
	free uint64
}

func (f fixedSpaceFS) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: f.free}, nil
}

// The snapshot that follows a peer's failure must not fill the disk of a server that keeps taking writes.
func TestFallbackYieldsDiskSpace(t *testing.T) {
	for _, c := range []struct {
		name   string
		free   uint64
		closed []*node.ClosedError
		want   int
	}{
		{"enough space", 1 << 30, nil, 1},
		{"little space", 200 << 20, nil, 0},
		{"little space and no quorum", 200 << 20, []*node.ClosedError{{}}, 1},
	} {
		memnet.Run(t, c.name, func(t *testing.T) {
			opts := store.DefaultPebbleOptions()
			opts.FS, opts.BallastBytes, opts.CacheBytes = fixedSpaceFS{vfs.NewMem(), c.free}, 0, 1<<20
			records, err := store.OpenPebble("records", opts)
			if err != nil {
				t.Fatal(err)
			}
			var f fallbacks
			var running sync.WaitGroup
			f.keep(records.Snapshot())
			ctx, stop := context.WithCancel(t.Context())
			running.Go(func() {
				f.run(ctx, records, func() node.Status { return node.Status{Nodes: []node.NodeStatus{{Closed: c.closed}}} })
			})
			time.Sleep(5 * time.Second)
			f.with(func(kept []*store.Snapshot) {
				if len(kept) != c.want {
					t.Errorf("got %d snapshots, want %d", len(kept), c.want)
				}
			})
			stop()
			running.Wait()
			if err := records.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
