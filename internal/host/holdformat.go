package host

import (
	"context"
	"sync/atomic"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/node/store"
)

// lowerDirectory does the work of "chordd downgrade" for a server with --hold-data-format whose ring has returned to that
// format. In a container, no command can run while the server is stopped. The directory must not be open yet.
//
// A downgrade erases the saved step, so lowerDirectory returns the step that the caller must save again, or 0.
func (e *env) lowerDirectory(ctx context.Context) dataformat.Step {
	held := e.cfg.HoldDataFormat
	if held == 0 || e.cfg.Store == StoreMemory {
		return 0
	}
	saved := upgrade.ReadDirectory(e.cfg.Data)
	if saved.Format != held+1 {
		return 0
	}
	if saved.Step.Required() > held {
		e.log.Warn().Msgf(`--hold-data-format has no effect, because the ring has switched to data format %d; "chord data-format %d" switches it back`, saved.Format, held)
		return 0
	}
	if _, err := store.Downgrade(ctx, e.cfg.Data, new(atomic.Int64)); err != nil { // the remedies need a running server
		e.log.Error().Err(err).Msgf("cannot convert the data directory to data format %d, so an older build will refuse it", held)
		return 0
	}
	e.log.Info().Msgf("converted the data directory to data format %d", held)
	return saved.Step
}
