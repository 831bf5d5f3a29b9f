package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// AllowReceipts durably raises the directory to data format 7, so that a program that cannot read kv.Receipts refuses
// to open it. It must succeed before the store writes a record with receipts; see PebbleOptions.BeforeReceipts. After
// the first success, it returns at once.
func (d *Dir) AllowReceipts() error {
	if d.receipts.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if id := d.id; id.Format < receiptsFormat {
		id.Format = receiptsFormat
		if err := d.save(id); err != nil {
			return err
		}
		d.id = id
	}
	d.receipts.Store(true)
	return nil
}

// Downgrade converts a data directory from format 7 to format 6 by removing the receipts from its records. It reports
// whether the directory had format 7. It rejects a directory that is in use, is a backup, or has corrupt records or
// streams. If Downgrade is interrupted, the directory keeps format 7. To report progress, Downgrade increases the given
// counter by the number of records read.
func Downgrade(ctx context.Context, path string, read *atomic.Int64) (converted bool, err error) {
	if converted, err = downgrade(ctx, path, read); err != nil {
		return false, fmt.Errorf("data directory %s: %w", path, err)
	}
	return converted, nil
}

func downgrade(ctx context.Context, path string, read *atomic.Int64) (converted bool, err error) {
	name := filepath.Join(path, identityName)
	info, err := os.Stat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return false, noIdentity(path)
	}
	if err != nil {
		return false, err
	}
	if err := checkOwner(info); err != nil {
		return false, err
	}
	_, backup, err := checkFileList(path)
	if err != nil {
		return false, err
	}
	if backup {
		return false, errors.New("it is a backup; restore it, and then downgrade the restored directory")
	}
	lock, err := lockDir(path)
	if err != nil {
		return false, err
	}
	defer lock.Close()
	raw, err := os.ReadFile(name)
	if err != nil {
		return false, err
	}
	id, err := decodeIdentity(raw)
	if err != nil || id.Format < receiptsFormat {
		return false, err
	}
	if err := removeReceipts(ctx, filepath.Join(path, recordsName), read); err != nil {
		return false, err
	}
	id.Format = identityFormat
	return true, replaceFile(name, id.encode())
}

// checkOwner rejects a user other than the file's owner, because the server could not open the files that this user
// creates.
func checkOwner(info fs.FileInfo) error {
	if owner := int(info.Sys().(*syscall.Stat_t).Uid); owner != os.Geteuid() {
		return fmt.Errorf("it belongs to the user with ID %d; run the command as that user", owner)
	}
	return nil
}

// removeReceipts durably rewrites the records that have receipts. Their versions and expiry times stay the same, and
// so do the hash tree and the index.
func removeReceipts(ctx context.Context, dir string, read *atomic.Int64) (err error) {
	p := &Pebble{opts: DefaultPebbleOptions(), dir: dir}
	o := p.pebbleOptions()
	o.FS, o.ErrorIfNotExists = vfs.Default, true
	if p.db, err = pebble.Open(dir, o); err != nil {
		return storeError("open "+dir, err)
	}
	defer func() { err = errors.Join(err, p.db.Close()) }()
	last := ring.ID{}.Prev()
	lower, upper := diskBounds(place{}, last)
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	if err := p.refuseStreams(ctx, it, lower, last); err != nil {
		return errors.Join(err, closeWalked(it))
	}
	var failed error
	err = p.walk(it, lower, last, func(ring.ID, []byte, head) bool {
		read.Add(1)
		failed = errors.Join(failed, ctx.Err(), p.removeReceiptsAt(it))
		return failed == nil
	}, func(damage) {
		failed = fmt.Errorf("%w: start the server so that it restores the corrupt records from other replicas, and then try again", kv.ErrCorrupt)
	})
	return errors.Join(err, failed, closeWalked(it), p.db.LogData(nil, pebble.Sync))
}

// refuseStreams fails if the store holds a stream, because data format 6 does not support streams.
func (p *Pebble) refuseStreams(ctx context.Context, it *pebble.Iterator, lower []byte, last ring.ID) error {
	const maxNamed = 5
	var named [][]byte
	streams := 0
	err := p.walk(it, lower, last, func(_ ring.ID, key []byte, h head) bool {
		raw, _ := it.ValueAndErr()
		isStream := !h.tombstone && raw[0] == formFormat && kv.Form(raw[headerBytes+8]) == kv.Stream
		if isStream {
			streams++
			if streams <= maxNamed {
				named = append(named, bytes.Clone(key))
			}
		}
		return ctx.Err() == nil
	}, func(damage) {})
	if err = cmp.Or(err, ctx.Err()); err != nil || streams == 0 {
		return err
	}
	return fmt.Errorf("it holds Redis streams (%d, including %q), which older builds cannot read; start the server, export the streams if you need them, delete them, and try again", streams, named)
}

// removeReceiptsAt rewrites the iterator's record, which must have been verified, if it has receipts.
func (p *Pebble) removeReceiptsAt(it *pebble.Iterator) error {
	raw, err := it.ValueAndErr()
	if err != nil || raw[1]&flagReceipts == 0 {
		return err
	}
	r, err := decodeRecord(it.Key(), raw)
	if err != nil {
		return err
	}
	r.Receipts = ""
	raw = make([]byte, encodedBytes(&r))
	encodeRecord(raw, it.Key(), &r)
	return p.db.Set(it.Key(), raw, pebble.NoSync)
}
