package store

import "github.com/chordkv/chord/internal/dataformat"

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

// RaiseFormat durably raises the directory to data format 8, so that a program for format 7 refuses to open it. It must
// succeed before the store writes a record of that format; see PebbleOptions.BeforeRedo. RaiseFormat also saves step
// for FormatStep, unless a larger step is saved. A step that requires format 9 raises the directory to that format.
// After the first success, a call with step 0 returns at once.
func (d *Dir) RaiseFormat(step uint64) error {
	if step == 0 && d.redo.Load() {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if id, format := d.id, dataformat.Step(step).Directory(); id.Format < format || id.FormatStep < step {
		id.Format, id.FormatStep = max(id.Format, format), max(id.FormatStep, step)
		if err := d.save(id); err != nil {
			return err
		}
		d.id = id
	}
	d.redo.Store(true)
	return nil
}

// FormatStep returns how far the server's ring has come in switching its data format; see kv.Hello.FormatStep.
func (d *Dir) FormatStep() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.id.FormatStep
}
