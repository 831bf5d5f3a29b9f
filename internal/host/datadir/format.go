package datadir

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node/store"
)

// FormatStep returns the step that the server's previous run has saved.
func (d *Dir) FormatStep() dataformat.Step {
	if d.dir == nil {
		return 0
	}
	return dataformat.Step(d.dir.FormatStep())
}

// SaveFormatStep saves the ring's data format.
func (d *Dir) SaveFormatStep(step dataformat.Step) error {
	if d.dir == nil {
		return nil
	}
	return d.dir.RaiseFormat(uint64(step))
}

// SaveLimits saves the ring's data format, and the size limits that a downgrade must check.
func (d *Dir) SaveLimits(step dataformat.Step, sizes dataformat.Sizes) error {
	if d.dir == nil {
		return nil
	}
	// An old build saves the steps that it is sent, but does not raise its directory for them.
	if step.Required() == dataformat.Current {
		if err := d.dir.RaiseFormat(uint64(step)); err != nil {
			return fmt.Errorf("save the ring's data format: %w", err)
		}
	}
	var err error
	if sizes.Key == dataformat.KeyBytes8 && sizes.Value == dataformat.ValueBytes8 {
		err = os.RemoveAll(filepath.Join(d.path, dataformat.SizesFile))
	} else {
		text, _ := json.Marshal(sizes) // numbers cannot fail
		err = d.Keep(dataformat.SizesFile, append(text, '\n'))
	}
	if err != nil { // a full disk must not keep the server from starting
		d.log.Warn().Err(err).Msg(`cannot save the size limits for "chordd downgrade"`)
	}
	return nil
}

// upgradeName is the file in the data directory that holds the upgrade.State.
const upgradeName = "upgrade.json"

// UpgradeState returns the state in which the previous run has ended, or the zero State if that is unknown.
func (d *Dir) UpgradeState() (state upgrade.State) {
	if d.dir == nil {
		return state
	}
	text, err := os.ReadFile(filepath.Join(d.path, upgradeName))
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn().Err(err).Str("file", upgradeName).Msg("cannot read whether all servers are upgraded; asking the other servers instead")
		return upgrade.State{}
	}
	return state
}

// SaveUpgradeState only logs a failure, because the next start can ask the other servers.
func (d *Dir) SaveUpgradeState(state upgrade.State) {
	text, err := json.Marshal(state)
	if err == nil {
		err = d.Keep(upgradeName, append(text, '\n'))
	}
	if err != nil {
		d.log.Warn().Err(err).Msg("cannot save whether all servers are upgraded")
	}
}

// openDirectory opens the data directory. It first does the work of "chordd downgrade" for a server with
// --hold-data-format whose ring has returned to that format. In a container, no command can run while the server is
// stopped.
func (s Settings) openDirectory(ctx context.Context, opts store.DirOptions) (*store.Dir, error) {
	step, due := s.downgradeDue()
	if !due {
		return store.OpenDir(s.Path, opts)
	}
	if err := checkOpenDir(s.Path, opts); err != nil {
		return nil, err
	}
	if _, err := store.Downgrade(ctx, s.Path, new(atomic.Int64)); err != nil { // the remedies need a running server
		s.Log.Error().Err(err).Msgf("cannot convert the data directory to data format %d, so an older build will refuse it", s.HoldDataFormat)
		return store.OpenDir(s.Path, opts)
	}
	s.Log.Info().Msgf("converted the data directory to data format %d", s.HoldDataFormat)
	dir, err := store.OpenDir(s.Path, opts)
	if err != nil || step == 0 {
		return dir, err
	}
	if err := dir.RaiseFormat(uint64(step)); err != nil { // the downgrade has erased the step
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// downgradeDue reports whether the directory must be converted to the held format, and if so, returns its saved step.
func (s Settings) downgradeDue() (dataformat.Step, bool) {
	held := s.HoldDataFormat
	if held == 0 {
		return 0, false
	}
	saved := upgrade.ReadDirectory(s.Path)
	if saved.Format != held+1 {
		return 0, false
	}
	if saved.Step.Required() > held {
		s.Log.Warn().Msgf(`--hold-data-format has no effect, because the ring has switched to data format %d; "chord data-format %d" switches it back`, saved.Format, held)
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
