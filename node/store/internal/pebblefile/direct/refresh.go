package direct

import (
	"bytes"
	"context"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

const (
	// settleTime is how long suspensions must pause before the Reader answers again, which costs a flush.
	settleTime = 2 * time.Second
	// retryInterval is how long a table that could not be loaded is left to Pebble. Pebble needs about 100 ms to diagnose
	// a corrupt block.
	retryInterval = time.Minute
)

// A Database is a *pebble.DB.
type Database interface {
	SSTables(...pebble.SSTablesOption) ([][]pebble.SSTableInfo, error)
}

// Run keeps the list of tables current until ctx ends. The function flush must behave like DB.Flush, but it may refuse
// with an error, in which case Run tries again later.
func (r *Reader) Run(ctx context.Context, db Database, flush func(context.Context) error) {
	for ctx.Err() == nil {
		if before := r.suspended(); before.events != r.settled {
			r.reserve(r.changes.bytes() + r.files.indexBytes()) // Pebble serves all reads now, and needs its cache
			select {
			case <-time.After(settleTime):
				if r.suspended() == before {
					_ = r.Settle(ctx, flush) // the next iteration retries
				}
			case <-ctx.Done():
			}
			continue
		}
		var retry <-chan time.Time
		complete := r.Refresh(ctx, db)
		if !complete {
			retry = time.After(retryInterval)
		}
		select {
		case <-r.due:
		case <-retry:
		case <-ctx.Done():
		}
	}
}

// Settle flushes the database after a suspension, so that the next Refresh can resume direct reads. It does nothing while
// a change that has called Suspend is still running. Run calls it, so only callers that do not use Run need to.
func (r *Reader) Settle(ctx context.Context, flush func(context.Context) error) error {
	before := r.suspended()
	if before.running > 0 || before.events == r.settled {
		return nil
	}
	if err := flush(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	forget := r.suspension.forget
	r.suspension.forget = false
	r.mu.Unlock()
	if forget {
		r.files.keepOnly(nil)
	}
	r.settled = before.events
	return nil
}

// Refresh lists the tables and loads those that the budget allows. It reports false if an error is worth a retry. It is
// for callers that do not use Run.
func (r *Reader) Refresh(ctx context.Context, db Database) (complete bool) {
	list := &tableList{flushed: r.flushed.Load()} // before the listing, which must include that flush
	levels, err := db.SSTables()
	if err != nil {
		return false
	}
	var order []*file
	wanted := make(map[*file]bool)
	for _, info := range newestFirst(levels) {
		start, end := boundsOf(&info)
		if bytes.Compare(end, []byte{r.config.Prefix}) <= 0 || bytes.Compare(start, []byte{r.config.Prefix + 1}) >= 0 {
			continue
		}
		f := r.files.named(info.BackingSSTNum.String() + ".sst")
		list.addOlder(table{start, end, f})
		if !wanted[f] {
			wanted[f], order = true, append(order, f)
		}
	}
	r.publish(list)
	r.files.keepOnly(wanted)
	return r.load(ctx, order)
}

// load loads the first files that fit the budget, and unloads the others. The indexes of new tables can exceed the
// budget until the loop has reached the files that they displace.
func (r *Reader) load(ctx context.Context, files []*file) (complete bool) {
	kept := max(r.config.MaxFiles-cap(r.spare)-1, 0) // this loop needs one descriptor too
	for _, f := range files[min(kept, len(files)):] {
		f.close(false)
	}
	complete = true
	used, reserved := r.changes.bytes(), r.changes.bytes()
	for i, f := range files {
		if used+f.indexBytes <= r.config.MaxBytes && r.config.MaxFiles > 0 && ctx.Err() == nil { // the size is 0 at first
			loaded := f.load(&r.config, i < kept)
			complete = complete && loaded
		}
		used += f.indexBytes
		if used > r.config.MaxBytes {
			f.unload()
		} else if x := f.index.Load(); x != nil {
			// The block cache also gives up what it no longer needs for this table. It thus keeps its size in a store of
			// large values, whose blocks the Reader leaves to Pebble.
			reserved += f.indexBytes + x.servedBytes
		}
	}
	wanted := max(used, min(reserved, r.config.SpareBytes))
	r.reserve(min(wanted, r.config.MaxBytes))
	return complete
}

// reserve takes so many bytes from the block cache, in place of the previous amount.
func (r *Reader) reserve(bytes int64) {
	r.release()
	r.release = r.cache.Reserve(int(bytes))
	r.reserved.Store(bytes)
}

// Reserved returns the number of bytes that the Reader has taken from the block cache.
func (r *Reader) Reserved() int64 { return r.reserved.Load() }
