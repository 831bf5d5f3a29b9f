package host

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/node"
)

// stepAsideRoundTrips extends defaults.StepAsideTimeout, for servers that are far apart.
const stepAsideRoundTrips = 40

// stepAside transfers ownership of the server's key ranges. A range that is not transferred in time fails over after
// the server has stopped.
func (m *member) stepAside(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, defaults.StepAsideTimeout+stepAsideRoundTrips*m.reach.LongestRoundTrip())
	defer cancel()
	if err := m.core.StepAside(ctx); err != nil && !errors.Is(err, node.ErrUnreachable) { // unreachable means that it is alone
		m.log.Warn().Err(err).Msg("stopping before other servers have taken over all key ranges")
	}
}

// leave hands off all records with node.Process.Leave or Withdraw. It succeeds without doing anything if the server has
// already left, and returns a *notMemberError if the server is outside the ring for any other reason.
func (m *member) leave(ctx context.Context, how func(context.Context) error) error {
	m.leaving.Lock()
	defer m.leaving.Unlock()
	switch {
	case m.handedOver.Load() || m.stayingOut():
		return nil
	case !m.core.Ready():
		return &notMemberError{}
	}
	return m.handOver(ctx, how)
}

// notMemberError refuses a leave. A server outside the ring cannot hand off its data, and the other servers may still
// need it for their quorums. Even an empty server is refused, because it may be joining at this moment.
type notMemberError struct{}

func (*notMemberError) Error() string {
	return "cannot hand off data: the server has not joined its ring yet, or is shutting down; try again when it is ready"
}

// Unwrap returns the error by which clients recognize a refused leave. They would take node.ErrNotReady for a broken
// connection, and report that the outcome is unknown.
func (*notMemberError) Unwrap() error { return node.ErrConsistency }

func (m *member) handOver(ctx context.Context, how func(context.Context) error) error {
	started := time.Now()
	watch, end := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	tasks.Go(func() {
		for m.live.Sleep(watch, leaveProgress) == nil {
			m.log.Info().Int64("records", m.data.records.Stats().Records).Stringer("took", time.Since(started).Round(time.Second)).Msg("handing off data")
		}
	})
	m.log.Info().Int64("records", m.data.records.Stats().Records).Msg("leaving the ring: handing off data")
	m.outside(errLeaving)
	err := how(ctx)
	end()
	tasks.Wait()
	if err != nil {
		if m.core.Ready() {
			m.log.Warn().Err(err).Msg("cannot leave the ring; continuing to serve")
		}
		return fmt.Errorf("hand off data: %w", err)
	}
	m.handedOver.Store(true)
	m.log.Info().Stringer("took", time.Since(started).Round(time.Millisecond)).Msg("left the ring")
	return nil
}

const leaveProgress = 2 * time.Second

// connectionLost tells the ring to check on a server that may have crashed.
func (m *member) connectionLost(addr string) {
	if !m.shuttingDown() {
		m.core.HearLost(addr)
		m.upgrade.Hint(addr)
		m.missed(addr)
	}
}

// missed stops directing Redis Cluster clients to a server that may have crashed.
func (m *member) missed(addr string) {
	if life := m.life.Load(); life != nil {
		m.directory.Lost(*life, addr)
	}
}

// serves reports whether the server at addr responds and is a member of the ring.
func (m *member) serves(ctx context.Context, addr string) bool {
	h := m.joiner().Greet(ctx, []string{addr})[0]
	return h.Err == nil && h.Member
}

// shuttingDown reports whether the server is stopping and need not hand off any data. Its peers may be stopping too,
// so their silence is not worth reporting.
func (m *member) shuttingDown() bool {
	return m.stopping() && (!m.cfg.mustLeave() || m.handedOver.Load())
}

// hasLeft reports whether a stopping server tells the others not to wait for it. Peers wait for one that has kept its
// data, which an in-memory peer cannot do.
func (m *member) hasLeft() bool {
	return m.handedOver.Load() || m.cfg.PeerToPeer && m.cfg.Store == StoreMemory
}

// stopping reports whether the server's shutdown has begun.
func (m *member) stopping() bool {
	life := m.life.Load()
	return life != nil && (*life).Err() != nil
}
