package host

import (
	"context"
	"time"

	"github.com/chordkv/chord/internal/setaside"
)

// offlineInterval is the time between two checks whether a peer works offline. It is shorter than the second for which a
// write waits after a jump of the clock.
const offlineInterval = 250 * time.Millisecond

// offlineStatus also covers a server that is no longer a peer, whose offline writes stay on its disk.
func (f *forcedElections) offlineStatus() setaside.OfflineStatus {
	if f.offline != nil {
		return f.offline.Status()
	}
	return setaside.OfflineStatus{Waiting: f.data.aside.OfflineWrites()}
}

// watchOffline follows a peer into and out of offline work until ctx ends. It calls admit while the peer works offline.
func (p *process) watchOffline(ctx context.Context, admit func() error) {
	if !p.cfg.WorkOffline {
		return
	}
	// Bound: the loop ends with ctx.
	for was := false; p.live.Sleep(ctx, offlineInterval) == nil; {
		s := p.forced.offlineStatus()
		switch {
		case s.Active && !was:
			p.log.Warn().Strs("missing", s.Missing).Msg("working offline: gets may be stale, and writes stay on this peer until it has a quorum")
		case was && !s.Active:
			p.log.Info().Int64("waiting", s.Waiting).Msg("no longer working offline")
		}
		if was = s.Active; !s.Active {
			continue
		}
		p.clock.acceptJump()
		if err := admit(); err != nil {
			p.fail(err)
			return
		}
	}
}
