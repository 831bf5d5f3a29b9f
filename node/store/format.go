package store

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/node/store/internal/codec"
	"github.com/chordkv/chord/ring"
)

// AllowReceipts durably raises the directory to data format 7, so that a program that cannot read kv.Receipts refuses
// to open it. It must succeed before the store writes a record with receipts; see PebbleOptions.BeforeReceipts. After
// the first success, it returns at once.
func (d *Dir) AllowReceipts() error {
	if d.receipts.Load() {
		return nil
	}
	return d.raise(receiptsFormat, 0, &d.receipts)
}

// RaiseFormat durably raises the directory to data format 8, so that a program for format 7 refuses to open it. It must
// succeed before the store writes a record of that format; see PebbleOptions.BeforeRedo. RaiseFormat also saves step
// for FormatStep, unless a larger step is saved. A step that requires format 9 raises the directory to that format.
// After the first success, a call with step 0 returns at once.
func (d *Dir) RaiseFormat(step uint64) error {
	if step == 0 && d.redo.Load() {
		return nil
	}
	return d.raise(dataformat.Step(step).Directory(), step, &d.redo)
}

// raise saves a format and a step, unless larger ones are saved, and then sets done.
func (d *Dir) raise(format int, step uint64, done *atomic.Bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id := d.id; id.Format < format || id.FormatStep < step {
		id.Format, id.FormatStep = max(id.Format, format), max(id.FormatStep, step)
		if err := d.save(id); err != nil {
			return err
		}
		d.id = id
	}
	done.Store(true)
	return nil
}

// FormatStep returns how far the server's ring has come in switching its data format; see kv.Hello.FormatStep.
func (d *Dir) FormatStep() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id.FormatStep
}

// Downgrade converts a data directory to the previous data format, and reports whether there was anything to convert:
//
//   - From format 9 to 8, it changes no record. It rejects a directory that has a key or a value above the limits that
//     the server has in format 8.
//   - From format 8 to 7, it changes no record. It rejects a directory that has a record which requires format 8.
//   - From format 7 to 6, it removes the receipts from the records. It rejects a directory that has streams.
//
// Downgrade also rejects a directory that is in use, is a backup, or has corrupt records. If Downgrade is interrupted,
// the directory keeps its format. To report progress, Downgrade increases the given counter by the number of records
// read.
func Downgrade(ctx context.Context, path string, read *atomic.Int64) (converted bool, err error) {
	if converted, err = downgrade(ctx, path, read); err != nil {
		return false, fmt.Errorf("data directory %s: %w", path, err)
	}
	return converted, nil
}

func downgrade(ctx context.Context, path string, read *atomic.Int64) (converted bool, err error) {
	name := filepath.Join(path, identityName)
	err = checkOwner(path)
	if errors.Is(err, fs.ErrNotExist) {
		return false, noIdentity(path)
	}
	if err != nil {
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
	if err := convert(ctx, filepath.Join(path, recordsName), &id, read); err != nil {
		return false, err
	}
	id.Format, id.FormatStep = id.Format-1, uint64(dataformat.Step(id.FormatStep).Within(id.Format-1))
	return true, replaceFile(name, id.encode())
}

// checkOwner rejects a user other than the owner of a directory's chord.json, because the server could not open the
// files that this user creates.
func checkOwner(dir string) error {
	info, err := os.Stat(filepath.Join(dir, identityName))
	if err != nil {
		return err
	}
	if owner, _ := platform.Owner(info); owner != os.Geteuid() {
		return fmt.Errorf("it belongs to the user with ID %d; run the command as that user", owner)
	}
	return nil
}

// convert prepares the store of a directory for the previous format.
func convert(ctx context.Context, dir string, id *identity, read *atomic.Int64) (err error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	p, o := newOfflineWriter(vfs.Default, dir, stop)
	o.ErrorIfNotExists = true
	if p.db, err = openVerified(dir, o); err != nil {
		return storeError("open "+dir, cmp.Or(p.fatalError(), err))
	}
	defer func() {
		err = errors.Join(err, p.db.Close())
		err = cmp.Or(p.usable(), err)
	}()
	if err := p.convertRecords(ctx, id, read); err != nil {
		return err
	}
	return p.writeOldTree()
}

// convertRecords keeps all versions and expiry times, so the hash tree's sums and the time index stay valid.
func (p *Pebble) convertRecords(ctx context.Context, id *identity, read *atomic.Int64) error {
	switch id.Format {
	case dataformat.Current:
		return p.refuseOversized(ctx, dataformat.Step(id.FormatStep), read)
	case redo.Format:
		return p.refuse(ctx, read, dataformat.IsRedo, `it holds unfinished changes in data format 8 (%d, including %q), which older builds cannot read; `+
			`start the server with this build, run "chord data-format 7", and try again`)
	}
	isStream := func(r *kv.Record) bool { return !r.Tombstone && r.Form == kv.Stream }
	err := p.refuse(ctx, new(atomic.Int64), isStream, "it holds Redis streams (%d, including %q), which older builds cannot read; "+
		"start the server, export the streams if you need them, delete them, and try again")
	if err != nil {
		return err
	}
	return errors.Join(p.eachRecord(ctx, read, p.removeReceipts), p.db.LogData(nil, pebble.Sync))
}

// refuseOversized fails if the store holds records that are too large for format 8, or a journal that may contain some.
func (p *Pebble) refuseOversized(ctx context.Context, step dataformat.Step, read *atomic.Int64) error {
	found := dataformat.Oversized{Limits: dataformat.Sizes{Key: dataformat.KeyBytes8, Value: dataformat.ValueBytes8}}
	text, err := os.ReadFile(filepath.Join(filepath.Dir(p.dir), dataformat.SizesFile))
	if err == nil {
		err = json.Unmarshal(text, &found.Limits)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read %s: %w", dataformat.SizesFile, err)
	}
	journals := false
	err = p.eachRecord(ctx, read, func(_ []byte, r *kv.Record) error {
		if found.Exceeds(r.Key, len(r.Value)) {
			found.Add(r.Key, r.Tombstone)
		}
		journals = journals || kv.IsJournal(r.Key) && !r.Tombstone
		return nil
	})
	const advice = `run "chord data-format 8", and try again`
	switch {
	case err != nil:
		return err
	case found.Refusal() != "":
		return fmt.Errorf("it %s, which older builds cannot replicate; "+
			`start the server with this build, delete the keys that "chord data-format 8" names until it succeeds, and try again`, found.Refusal())
	case found.NeedsPurge(), journals && step.Required() == dataformat.Current:
		return errors.New("it holds unfinished changes in data format 9; start the server with this build, " + advice)
	}
	return nil
}

// eachRecord calls visit for each record and its disk key, until visit fails. It also fails if a record is corrupt.
func (p *Pebble) eachRecord(ctx context.Context, read *atomic.Int64, visit func(diskKey []byte, r *kv.Record) error) error {
	last := ring.ID{}.Prev()
	lower, upper := diskBounds(codec.Place{}, last)
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	var failed, corrupt error
	err = p.walk(it, lower, last, func(ring.ID, []byte, codec.Head) bool {
		read.Add(1)
		raw, _ := it.ValueAndErr() // walk has verified the value
		r, err := codec.DecodeRecord(it.Key(), raw)
		if failed = cmp.Or(err, ctx.Err()); failed == nil {
			failed = visit(it.Key(), &r)
		}
		return failed == nil
	}, func(damage) {
		corrupt = fmt.Errorf("%w: start the server so that it restores the corrupt records from other replicas, and then try again", kv.ErrCorrupt)
	})
	return errors.Join(err, failed, corrupt, closeWalked(it))
}

// refuse fails if the store holds unsupported records. The message is formatted with their number and a few keys.
func (p *Pebble) refuse(ctx context.Context, read *atomic.Int64, unsupported func(*kv.Record) bool, message string) error {
	const maxNamed = 5
	var named [][]byte
	found := 0
	err := p.eachRecord(ctx, read, func(_ []byte, r *kv.Record) error {
		if unsupported(r) {
			found++
			if found <= maxNamed {
				named = append(named, bytes.Clone(r.Key))
			}
		}
		return nil
	})
	if err != nil || found == 0 {
		return err
	}
	return fmt.Errorf(message, found, named)
}

// removeReceipts rewrites a record if it has receipts.
func (p *Pebble) removeReceipts(diskKey []byte, r *kv.Record) error {
	if r.Receipts == "" {
		return nil
	}
	r.Receipts = ""
	raw := make([]byte, codec.EncodedBytes(r))
	codec.EncodeRecord(raw, diskKey, r)
	return p.db.Set(diskKey, raw, pebble.NoSync)
}
