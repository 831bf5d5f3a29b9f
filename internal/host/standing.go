package host

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host/datadir"
	"github.com/chordkv/chord/node"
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
