package host

import (
	"context"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// standing is whether a server is in its ring: why it is outside, whether it has left, and whether it is stopping.
type standing struct {
	cfg       Config
	data      *datadir.Dir
	local     *rpc.Local
	onOutside func(error) // see Options.Outside
	log       zerolog.Logger

	legacy *node.Legacy          // the old ring of the data directory, if it may have to be re-created; else nil
	why    atomic.Pointer[error] // why the server is not a member

	returns    chan struct{} // closed when an operator undoes a leave; nil if the server had not left before this start
	returnOnce sync.Once
	handedOver atomic.Bool // the server has left its ring since this start

	life      context.Context // ends when the server begins to stop
	beginStop context.CancelFunc
}

// recallStanding checks whether the server has left its ring. Only if it has not does it recall that ring, because a
// server that stays out must not appear to its peers to be waiting for it.
func recallStanding(cfg Config, data *datadir.Dir, local *rpc.Local, onOutside func(error), log zerolog.Logger) (*standing, error) {
	s := &standing{cfg: cfg, data: data, local: local, onOutside: onOutside, log: log}
	s.life, s.beginStop = context.WithCancel(context.Background())
	left, err := data.HasLeft()
	if left {
		s.returns = make(chan struct{})
		return s, err
	}
	s.legacy, err = data.RecallRing(local)
	return s, err
}

// Outside notes why the process is not a member, and tells the program.
func (s *standing) Outside(err error) {
	s.why.Store(&err)
	if s.onOutside != nil {
		s.onOutside(err)
	}
}

// StayingOut reports whether the server left its ring before this start, and no operator has undone that.
func (s *standing) StayingOut() bool {
	select {
	case <-s.returns:
		return false
	default:
		return s.returns != nil
	}
}

// WhyStayingOut explains why a server that has left is not a member.
func (s *standing) WhyStayingOut() error {
	return fmt.Errorf(`the server has left the ring; to rejoin, run "chord leave --undo --server %s"`, s.local.Addr)
}

// errNotLeft rejects an undo on a server that has not left.
var errNotLeft = errors.New("this server has not left the ring, so there is nothing to undo")

// letIn undoes a leave.
func (s *standing) letIn() error {
	if s.returns == nil {
		return errNotLeft
	}
	if err := s.data.UnmarkLeft(); err != nil {
		return err
	}
	s.returnOnce.Do(func() { close(s.returns) })
	return nil
}

// stayOut blocks a server that has left the ring until the leave is undone or ctx ends.
func (s *standing) stayOut(ctx context.Context) (err error) {
	if s.returns == nil {
		return nil
	}
	why := s.WhyStayingOut()
	s.Outside(why)
	s.log.Warn().Msg(why.Error())
	select {
	case <-s.returns:
		s.log.Info().Msg("an operator undid the leave; rejoining the ring")
		s.legacy, err = s.data.RecallRing(s.local)
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// HandedOver reports whether the server has handed off its data since this start.
func (s *standing) HandedOver() bool { return s.handedOver.Load() }

// HasLeft reports whether a stopping server tells the others not to wait for it. Peers wait for one that has kept its
// data, which an in-memory peer cannot do.
func (s *standing) HasLeft() bool {
	return s.handedOver.Load() || s.cfg.PeerToPeer && s.cfg.Store == StoreMemory
}

// stopping reports whether the server's shutdown has begun.
func (s *standing) stopping() bool { return s.life.Err() != nil }

// shuttingDown reports whether the server is stopping and need not hand off any data. Its peers may be stopping too,
// so their silence is not worth reporting.
func (s *standing) shuttingDown() bool {
	return s.stopping() && (!s.cfg.mustLeave() || s.handedOver.Load())
}

// errLeaving explains why a server that is handing off its data is not a member.
var errLeaving = errors.New("the server is leaving the ring and handing off its data")

// stepAsideRoundTrips extends defaults.StepAsideTimeout, for servers that are far apart.
const stepAsideRoundTrips = 40

// stepAside transfers ownership of the server's key ranges. A range that is not transferred in time fails over after
// the server has stopped.
func (m *member) stepAside(ctx context.Context, longestRoundTrip time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, defaults.StepAsideTimeout+stepAsideRoundTrips*longestRoundTrip)
	defer cancel()
	if err := m.core.StepAside(ctx); err != nil && !errors.Is(err, node.ErrUnreachable) { // unreachable means that it is alone
		m.log.Warn().Err(err).Msg("stopping before other servers have taken over all key ranges")
	}
}

// leave hands off all records with node.Process.Leave or Withdraw. It succeeds without doing anything if the server has
// already left, and returns errNotMember if the server is outside the ring for any other reason.
func (m *member) leave(ctx context.Context, how func(context.Context) error) error {
	m.leaving.Lock()
	defer m.leaving.Unlock()
	switch {
	case m.standing.handedOver.Load() || m.standing.StayingOut():
		return nil
	case !m.core.Ready():
		return errNotMember
	}
	return m.handOver(ctx, how)
}

// errNotMember refuses a leave. A server outside the ring cannot hand off its data, and the other servers may still
// need it for their quorums. Even an empty server is refused, because it may be joining at this moment.
//
// Clients recognize a refused leave by node.ErrConsistency. They would take node.ErrNotReady for a broken connection, and
// report that the outcome is unknown.
var errNotMember = errlike.New(node.ErrConsistency, "cannot hand off data: the server has not joined its ring yet, or is shutting down; try again when it is ready")

func (m *member) handOver(ctx context.Context, how func(context.Context) error) error {
	started := time.Now()
	watch, end := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for m.live.Sleep(watch, leaveProgress) == nil {
			m.log.Info().Int64("records", m.data.Records.Stats().Records).Stringer("took", time.Since(started).Round(time.Second)).Msg("handing off data")
		}
	})
	m.log.Info().Int64("records", m.data.Records.Stats().Records).Msg("leaving the ring: handing off data")
	m.standing.Outside(errLeaving)
	err := how(ctx)
	end()
	tasks.Wait()
	if err != nil {
		if m.core.Ready() {
			m.log.Warn().Err(err).Msg("cannot leave the ring; continuing to serve")
		}
		return fmt.Errorf("hand off data: %w", err)
	}
	m.standing.handedOver.Store(true)
	m.log.Info().Stringer("took", time.Since(started).Round(time.Millisecond)).Msg("left the ring")
	return nil
}

const leaveProgress = 2 * time.Second

// An in-memory server cannot return with its data, and a server of a peer-to-peer ring may not return. Both
// hand off their data when they stop, but only if other servers can receive it. Unlike a leave that an operator has
// requested, this one may fail without an error, because stopping a whole ring must stay quick and succeed.

const (
	// receiverTimeout is how long a stopping server waits for the status of the other servers.
	receiverTimeout = 2 * time.Second
	// receiverInterval is the time between two checks that a server is still there to receive the data.
	receiverInterval = 250 * time.Millisecond
)

var errNoReceiver = errors.New("all other servers are stopping, full or unreachable")

// mustLeave reports whether a stop has to hand off the data, and fails otherwise.
func (c Config) mustLeave() bool { return c.LeaveOnStop && !c.PeerToPeer }

// receiversNeeded returns how many servers must remain for a stop to try a handoff, or 0 if it never tries.
func (c Config) receiversNeeded() int {
	switch {
	case c.mustLeave() || c.StayOnStop:
		return 0
	case c.LeaveOnStop:
		return 1 // the replica sets shrink with the ring, and so keep their quorums
	case c.Store == StoreMemory:
		return c.Replicas
	}
	return 0
}

// planHandoff returns some servers that can receive the data of this stopping server, or nil if it should keep its data.
func (m *member) planHandoff(ctx context.Context, checkNotSoleRelay func(context.Context) error) []string {
	need := m.cfg.receiversNeeded()
	if need == 0 || !m.core.Ready() {
		return nil
	}
	if err := checkNotSoleRelay(ctx); err != nil {
		m.log.Warn().Msgf("stopping without handing off data, because %v; keys are unavailable until it returns", err)
		return nil
	}
	others, stats := m.Others(), m.data.Records.Stats()
	receivers := m.findReceivers(ctx, others, need, max(stats.MemoryBytes, stats.DiskBytes))
	if receivers == nil && len(others) > 0 {
		m.log.Info().Int("needed", need).Msg("stopping without handing off data, because too few other servers remain and have room")
	}
	return receivers
}

// tryHandoff leaves the ring. It gives up when ctx ends, or when no server remains that could receive the data.
func (m *member) tryHandoff(ctx context.Context, receivers []string) {
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		// Bound: ctx ends with the handoff.
		for receivers != nil {
			if err := m.live.Sleep(ctx, receiverInterval); err != nil {
				return
			}
			receivers = m.findReceivers(ctx, receivers, 1, 0)
			if receivers == nil {
				receivers = m.findReceivers(ctx, m.Others(), 1, 0)
			}
		}
		cancel(errNoReceiver)
	})
	err := m.leave(ctx, m.core.Leave)
	if err != nil {
		m.log.Warn().Err(err).AnErr("cause", context.Cause(ctx)).Msg("stopping before all data has been handed off")
	}
}

// warnOfKeptData tells the user of a stopping peer that the ring may still need its disk. The other peers learn that
// from its leave notice.
func (m *member) warnOfKeptData() {
	if m.cfg.PeerToPeer && m.data.OnDisk() && !m.standing.handedOver.Load() {
		m.log.Warn().Str("data", m.cfg.Data).Msg("this peer has not handed off its data, and may have the only current copy of some keys; keep its data directory, and start it again")
	}
}

// findReceivers returns at least need of the servers at addrs, or nil. They are members that are not stopping, and each
// has room for an equal part of the given bytes. findReceivers does not wait for more responses than that takes.
func (m *member) findReceivers(ctx context.Context, addrs []string, need int, bytes int64) []string {
	if len(addrs) < need {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, receiverTimeout)
	var calls sync.WaitGroup
	defer calls.Wait()
	defer cancel()
	statuses := make(chan *chordv1.StatusResponse, len(addrs))
	for _, addr := range addrs {
		calls.Go(func() {
			resp, _ := m.peers.Observe(ctx, addr, &chordv1.ObserveRequest{After: math.MaxUint64, SamplesAfterMs: math.MaxInt64})
			statuses <- resp.GetStatus() // nil after an error, which counts as not ready
		})
	}
	var ready []*chordv1.StatusResponse
	for range addrs {
		s := <-statuses
		if !s.GetReady() || s.GetStoreError() != "" {
			continue
		}
		ready = append(ready, s)
		// Each of the server's key ranges goes to one receiver, which limits how far the data is spread.
		part := bytes / int64(min(len(ready), m.cfg.VNodes*m.cfg.Replicas))
		var receivers []string
		for _, s := range ready {
			if room(s) >= part {
				receivers = append(receivers, s.GetAddr())
			}
		}
		if len(receivers) >= need {
			return receivers
		}
	}
	return nil
}

// room returns how many more bytes a server can store.
func room(s *chordv1.StatusResponse) int64 {
	switch {
	case s.GetMemoryLimit() > 0:
		return s.GetMemoryLimit() - s.GetMemoryBytes()
	case s.GetFreeBytes() > 0:
		return s.GetFreeBytes() - store.DefaultPebbleOptions().ReserveBytes
	}
	return math.MaxInt64 // the server knows no limit
}
