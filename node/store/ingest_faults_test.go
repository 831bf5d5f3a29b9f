package store_test

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store"
)

// plainBatch returns a batch without entries in the time index, which Pebble can ingest without using its log.
func plainBatch() []kv.Record {
	records := ringOrder(ingestible)
	for i := range records {
		records[i].Value = make([]byte, 2000)
	}
	return records
}

// A backup that contains a write also contains the batches that were ingested before that write.
func TestBackupDuringIngestion(t *testing.T) {
	path := t.TempDir()
	d, backup, opts := openDir(t, path, dirOptions()), filepath.Join(path, "backup"), manualOptions()
	var s *store.Pebble
	written := make(chan struct{})
	write := sync.OnceFunc(func() {
		blocked := s.BlocksIngestion()
		go func() {
			defer close(written)
			apply(t, s, plainBatch()...)
			apply(t, s, put("the fill is complete", "", 1))
		}()
		if !blocked {
			<-written
		}
	})
	opts.FS = errorfs.Wrap(vfs.Default, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.HasPrefix(op.Path, backup) {
			write()
		}
		return nil
	}))
	s = openPebble(t, d.RecordsPath(), opts)
	noError(t, s.Flush(), d.Backup(s, backup, start))
	<-written
	r, err := store.Inspect(t.Context(), backup, new(atomic.Int64))
	if err != nil || r.Records != 0 && r.Records < ingestible {
		t.Errorf("the backup has %d records, want none or the whole batch: %v", r.Records, err)
	}
}

// An ingested journal entry does not survive without the checkpoint that gives the journal its format.
func TestPowerCutAfterUpgradeAndIngestion(t *testing.T) {
	opts, disk := manualOptions(), newCutDisk()
	opts.FS = disk
	s := openPebble(t, "records", opts)
	noError(t, s.WriteAsOlderBuild(tombstone("older", 1), true))
	apply(t, crashAndOpen(t, s, opts), plainBatch()...)
	opts.FS = disk.CrashClone(vfs.CrashCloneCfg{})
	wantTree(t, openPebble(t, "records", opts), ingestible+1)
}

// Whichever block is corrupt, an ingestion leaves no flush behind that fails forever, and succeeds after the salvage.
func TestIngestionBesideCorruptBlock(t *testing.T) {
	for block, blocks := 0, 1; block < blocks; block += testtier.Pick(3, 1) {
		opts, flushed := inMemory(manualOptions()), make(chan error, 1)
		report := func(err error) {
			select {
			case flushed <- err:
			default:
			}
		}
		opts.CacheBytes = 0 // so that opening the store reads no records
		opts.Log = zerolog.New(nil).Hook(zerolog.HookFunc(func(_ *zerolog.Event, _ zerolog.Level, message string) {
			if message == "flush or compaction failed" {
				report(errors.New(message))
			}
		}))
		s, older := openPebble(t, "records", opts), sortedBatch(3*ingestible, 1)
		for i, r := range older {
			if r.Tombstone || r.Expires != 0 && i < 50 || i%200 == 2 {
				apply(t, s, r)
			}
		}
		noError(t, s.Flush())
		path := tablesOf(t, opts.FS)[0]
		layout := layoutOf(t, opts.FS, path)
		blocks = len(layout.Data)
		noError(t, s.Close())
		flipBit(t, opts.FS, path, layout.Data[block].Handle)

		s = openPebble(t, "records", opts)
		batch := sortedBatch(3*ingestible, 2)[ingestible:][:ingestible]
		apply(t, s, batch[ingestible/2])
		if _, err := s.Apply(batch); !errors.Is(err, kv.ErrCorrupt) {
			noError(t, err)
		}
		go func() { report(s.Flush()) }()
		if err := <-flushed; err != nil {
			t.Fatalf("block %d of %d: %v", block, blocks, err)
		}
		noError(t, s.Salvage(), last(s.Apply(batch)), s.Close())
	}
}

// A range deletion hides a corrupt block from reads. An excise that ends in that block must not lose the rest of its
// table.
func TestIngestionOverDroppedCorruptBlock(t *testing.T) {
	older := ringOrder(ingestible)
	batch := plainBatch()[70:330]
	for block, blocks := 0, 1; block < blocks; block++ {
		opts := inMemory(manualOptions())
		opts.CacheBytes = 0
		s := openPebble(t, "records", opts)
		outside := []kv.Record{older[0], older[len(older)-1]}
		for i := range outside {
			outside[i].Value = make([]byte, 5000) // fills a block
		}
		apply(t, s, outside...)
		apply(t, s, older...)
		noError(t, s.Flush(), last(s.Drop(listEntries(t, s)[1:len(older)-1])), s.Flush(), s.Close())
		path := tablesOf(t, opts.FS)[0]
		layout := layoutOf(t, opts.FS, path)
		blocks = len(layout.Data)
		flipBit(t, opts.FS, path, layout.Data[block].Handle)

		s = openPebble(t, "records", opts)
		noError(t, s.Flush())
		if _, err := s.Apply(batch); !errors.Is(err, kv.ErrCorrupt) {
			noError(t, err)
		}
		noError(t, s.Salvage(), last(s.Apply(batch)), s.Flush())
		for _, r := range outside {
			if _, ok, err := s.GetAt(r.Place, r.Key); !ok && !errors.Is(err, kv.ErrCorrupt) {
				t.Fatalf("block %d of %d: %q has vanished: %v", block, blocks, r.Key, err)
			}
		}
		noError(t, s.Close())
	}
}
