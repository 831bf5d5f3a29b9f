package store

import (
	"context"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2"
)

// CheckFiles makes a Manual store look for deleted files.
func (p *Pebble) CheckFiles() error { return p.checkFiles(context.Background()) }

// DeleteRaw removes a disk key, and leaves the hash tree unchanged.
func (p *Pebble) DeleteRaw(diskKey []byte) error {
	defer p.direct.Suspend()()
	return p.db.Delete(diskKey, pebble.Sync)
}

func TestCanceledCompactionIsNoFailure(t *testing.T) {
	p := &Pebble{compactions: new(compactions)}
	err := fmt.Errorf("job 7: %w", pebble.ErrCancelledCompaction)
	p.listener().BackgroundError(err)
	p.listener().CompactionEnd(pebble.CompactionInfo{Err: err})
	if got := (fullPebble{p}).DiskFailures(); got.Count > 0 || p.compactions.paused != nil {
		t.Errorf("got %+v; compactions are paused: %v", got, p.compactions.paused != nil)
	}
}
