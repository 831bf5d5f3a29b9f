package returning

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// offlineInterval is the time between two checks whether a peer works offline. It is shorter than the second for which a
// write waits after a jump of the clock.
const offlineInterval = 250 * time.Millisecond

// newOffline returns what serves the clients of a peer.
func (r *Replica) newOffline() *setaside.Offline {
	r.overwritten = make(overwrittenValues, maxOverwritten)
	return setaside.NewOffline(r.replayer, setaside.Peer{
		Copy: memberCopy{r.Core.Internal(contract.InModule{}).Copy(), r.Standing}, Do: r.Core.Do, Report: r.replayed,
		Overwritten: r.overwritten.add, Borrow: r.Peers.Internal(contract.InModule{}).Borrow,
	})
}

// memberCopy keeps a peer that has left its ring from working offline, because it would never replay its writes.
type memberCopy struct {
	forced.Copy
	standing Standing
}

func (c memberCopy) Offline() bool {
	return c.Copy.Offline() && !c.standing.StayingOut() && !c.standing.HandedOver()
}

// Clients returns what executes the operations of a peer's users, or nil if the server is not a peer.
func (r *Replica) Clients() *Clients {
	if r.offline == nil {
		return nil
	}
	return &Clients{r.offline}
}

// Clients implements forced.Offline.
type Clients struct{ *setaside.Offline }

// Do reports a missing quorum also if the peer has not found its ring since its start. Clients would otherwise take the
// peer for one that is about to be ready, and retry until their timeout.
func (o Clients) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, err := o.Offline.Do(ctx, op)
	if errors.Is(err, node.ErrNotReady) && !errors.Is(err, node.ErrUnknown) && o.Copy.Offline() {
		return r, errNeedsQuorum
	}
	return r, err
}

var errNeedsQuorum = errlike.New(node.ErrKeysClosed, "this peer works offline, but the operation needs a quorum")

var errNotPeer = errors.New("only a server with --peer-to-peer replays offline writes; restart it with that setting")

// OfflineStatus also covers a server that is no longer a peer, whose offline writes stay on its disk.
func (r *Replica) OfflineStatus() setaside.OfflineStatus {
	switch waiting := r.Data.Aside.OfflineWrites(); {
	case waiting > 0 && r.Standing.StayingOut(): // an earlier release does not refuse the leave
		return setaside.OfflineStatus{Waiting: waiting, Err: r.Standing.WhyStayingOut()}
	case r.offline != nil:
		return r.offline.Status()
	case waiting > 0:
		return setaside.OfflineStatus{Waiting: waiting, Err: errNotPeer}
	}
	return setaside.OfflineStatus{}
}

// DescribeOffline implements rpc.AdminOptions.Offline.
func (r *Replica) DescribeOffline() *chordv1.OfflineStatus {
	s := r.OfflineStatus()
	if !r.WorkOffline && s.Waiting == 0 {
		return nil
	}
	m := &chordv1.OfflineStatus{Active: s.Active, Waiting: s.Waiting, Missing: s.Missing}
	if s.Err != nil {
		m.Error = strings.ToValidUTF8(s.Err.Error(), "?")
	}
	if r.Disconnected != nil {
		m.Disconnected = r.Disconnected.Error()
	}
	return m
}

// CheckNoOfflineWrites refuses a leave, after which the operator would delete the only copy of those writes.
func (r *Replica) CheckNoOfflineWrites() error {
	const refusal = "this server may have the only copy of writes that were accepted offline (records: %d)"
	switch s := r.OfflineStatus(); {
	case s.Waiting == 0:
		return nil
	case s.Err != nil:
		return errlike.New(node.ErrConsistency, refusal+", and cannot replay them: %v", s.Waiting, s.Err)
	default:
		return errlike.New(node.ErrConsistency, refusal+"; it replays them as soon as it has a quorum", s.Waiting)
	}
}

// WarnOfOfflineWrites tells the user of a stopping server that the ring needs its disk.
func (r *Replica) WarnOfOfflineWrites() {
	if s := r.OfflineStatus(); s.Waiting > 0 {
		r.Log.Warn().Int64("waiting", s.Waiting).Str("data", r.Data.Path()).
			Msg("stopping with offline writes that may have no other copy; keep the data directory, and start this peer again")
	}
}

// WatchOffline follows a peer into and out of offline work until ctx ends. It calls admit repeatedly while the peer works
// offline, and returns early with its error.
func (r *Replica) WatchOffline(ctx context.Context, admit func() error) error {
	if s := r.OfflineStatus(); errors.Is(s.Err, errNotPeer) {
		r.Log.Warn().Int64("waiting", s.Waiting).Msgf("keeping the writes that this server has accepted offline: %v", s.Err)
	}
	if !r.WorkOffline {
		return nil
	}
	// Bound: the loop ends with ctx.
	for was, running := false, true; running; {
		running = r.Live.Sleep(ctx, offlineInterval) == nil
		s := r.OfflineStatus()
		s.Active = s.Active && running // after a restart within the program, the peer first looks for its ring again
		switch {
		case s.Active && !was:
			r.Log.Warn().Strs("missing", s.Missing).Msg("working offline: gets may be stale, and writes stay on this peer, and on those that it reaches, until one has a quorum")
		case was && !running:
			r.Log.Info().Int64("waiting", s.Waiting).Msg("stopping or restarting without a quorum, and therefore no longer working offline")
		case was && !s.Active:
			r.Log.Info().Int64("waiting", s.Waiting).Msg("no longer working offline")
		}
		if was = s.Active; !s.Active {
			continue
		}
		if err := admit(); err != nil {
			return err
		}
	}
	return nil
}
