package host

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node/store"
)

// openDirectory opens the data directory. It first does the work of "chordd downgrade" for a server with
// --hold-data-format whose ring has returned to that format. In a container, no command can run while the server is
// stopped.
func (e *env) openDirectory(ctx context.Context, opts store.DirOptions) (*store.Dir, error) {
	step, due := e.downgradeDue()
	if !due {
		return store.OpenDir(e.cfg.Data, opts)
	}
	if err := checkOpenDir(e.cfg.Data, opts); err != nil {
		return nil, err
	}
	if _, err := store.Downgrade(ctx, e.cfg.Data, new(atomic.Int64)); err != nil { // the remedies need a running server
		e.log.Error().Err(err).Msgf("cannot convert the data directory to data format %d, so an older build will refuse it", e.cfg.HoldDataFormat)
		return store.OpenDir(e.cfg.Data, opts)
	}
	e.log.Info().Msgf("converted the data directory to data format %d", e.cfg.HoldDataFormat)
	dir, err := store.OpenDir(e.cfg.Data, opts)
	if err != nil || step == 0 {
		return dir, err
	}
	if err := dir.RaiseFormat(uint64(step)); err != nil { // the downgrade has erased the step
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// downgradeDue reports whether the directory must be converted to the held format, and if so, returns its saved step.
func (e *env) downgradeDue() (dataformat.Step, bool) {
	held := e.cfg.HoldDataFormat
	if held == 0 {
		return 0, false
	}
	saved := upgrade.ReadDirectory(e.cfg.Data)
	if saved.Format != held+1 {
		return 0, false
	}
	if saved.Step.Required() > held {
		e.log.Warn().Msgf(`--hold-data-format has no effect, because the ring has switched to data format %d; "chord data-format %d" switches it back`, saved.Format, held)
		return 0, false
	}
	return saved.Step, true
}

// checkOpenDir returns the error with which store.OpenDir would refuse an existing directory, and changes nothing.
func checkOpenDir(path string, opts store.DirOptions) error {
	passed, check := errors.New("all checks have passed"), opts.Check
	opts.Check = func(dir *store.Dir) error { // the last step before OpenDir writes
		if check == nil {
			return passed
		}
		return cmp.Or(check(dir), passed)
	}
	dir, err := store.OpenDir(path, opts)
	switch {
	case errors.Is(err, passed):
		return nil
	case err != nil:
		return err
	}
	return dir.Close() // another program has just emptied the directory
}
