package host

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// offlineInterval is the time between two checks whether a peer works offline. It is shorter than the second for which a
// write waits after a jump of the clock.
const offlineInterval = 250 * time.Millisecond

// memberCopy keeps a peer that has left its ring from working offline, because it would never replay its writes.
type memberCopy struct {
	forced.Copy
	member *member
}

func (c memberCopy) Offline() bool {
	return c.Copy.Offline() && !c.member.stayingOut() && !c.member.handedOver.Load()
}

var errNotPeer = errors.New("only a server with --peer-to-peer replays offline writes; restart it with that setting")

// offlineStatus also covers a server that is no longer a peer, whose offline writes stay on its disk.
func (f *forcedElections) offlineStatus() setaside.OfflineStatus {
	switch waiting := f.data.aside.OfflineWrites(); {
	case waiting > 0 && f.member.stayingOut(): // an earlier release does not refuse the leave
		return setaside.OfflineStatus{Waiting: waiting, Err: errHasLeft{f.local.Addr}}
	case f.offline != nil:
		return f.offline.Status()
	case waiting > 0:
		return setaside.OfflineStatus{Waiting: waiting, Err: errNotPeer}
	}
	return setaside.OfflineStatus{}
}

// describeOffline implements rpc.AdminOptions.Offline.
func (f *forcedElections) describeOffline() *chordv1.OfflineStatus {
	s := f.offlineStatus()
	if !f.cfg.WorkOffline && s.Waiting == 0 {
		return nil
	}
	m := &chordv1.OfflineStatus{Active: s.Active, Waiting: s.Waiting, Missing: s.Missing}
	if s.Err != nil {
		m.Error = strings.ToValidUTF8(s.Err.Error(), "?")
	}
	if d := f.options.disconnection; d != nil {
		m.Disconnected = d.why.Error()
	}
	return m
}

// checkNoOfflineWrites refuses a leave, after which the operator would delete the only copy of those writes.
func (f *forcedElections) checkNoOfflineWrites() error {
	const refusal = "this server has the only copy of writes that it accepted offline (records: %d)"
	switch s := f.offlineStatus(); {
	case s.Waiting == 0:
		return nil
	case s.Err != nil:
		return errlike.New(node.ErrConsistency, refusal+", and cannot replay them: %v", s.Waiting, s.Err)
	default:
		return errlike.New(node.ErrConsistency, refusal+"; it replays them as soon as it has a quorum", s.Waiting)
	}
}

// warnOfOfflineWrites tells the user of a stopping server that the ring needs its disk.
func (f *forcedElections) warnOfOfflineWrites() {
	if s := f.offlineStatus(); s.Waiting > 0 {
		f.log.Warn().Int64("waiting", s.Waiting).Str("data", f.cfg.Data).
			Msg("stopping with offline writes that have no other copy; keep the data directory, and start this peer again")
	}
}

// watchOffline follows a peer into and out of offline work until ctx ends. It calls admit while the peer works offline.
func (p *process) watchOffline(ctx context.Context, admit func() error) {
	if s := p.forced.offlineStatus(); errors.Is(s.Err, errNotPeer) {
		p.log.Warn().Int64("waiting", s.Waiting).Msgf("keeping the writes that this server has accepted offline: %v", s.Err)
	}
	if !p.cfg.WorkOffline {
		return
	}
	// Bound: the loop ends with ctx.
	for was, running := false, true; running; {
		running = p.live.Sleep(ctx, offlineInterval) == nil
		s := p.forced.offlineStatus()
		s.Active = s.Active && running // after a restart within the program, the peer first looks for its ring again
		switch {
		case s.Active && !was:
			p.log.Warn().Strs("missing", s.Missing).Msg("working offline: gets may be stale, and writes stay on this peer until it has a quorum")
		case was && !running:
			p.log.Info().Int64("waiting", s.Waiting).Msg("stopping or restarting without a quorum, and therefore no longer working offline")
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
