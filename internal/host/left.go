package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// After "chord leave", a supervisor is likely to restart the server just before the operator shuts it down for good. If
// it rejoined in between, the shutdown would remove replicas that had just moved back to it. So the server stays out of
// the ring until an operator undoes the leave.

// leftName is the file in the data directory that marks a server as having left. It contains the time, for operators.
const leftName = "left"

// errHasLeft explains why such a server is not a member.
type errHasLeft struct{ addr string }

func (e errHasLeft) Error() string {
	return fmt.Sprintf(`the server has left the ring; to rejoin, run "chord leave --undo --server %s"`, e.addr)
}

// errLeaving explains why a server that is handing off its data is not a member.
var errLeaving = errors.New("the server is leaving the ring and handing off its data")

// errNotLeft rejects an undo on a server that has not left.
var errNotLeft = errors.New("this server has not left the ring, so there is nothing to undo")

// noteLeft makes the server stay out of the ring after a restart. An in-memory server restarts with a new identity
// instead.
func (m *member) noteLeft() error {
	if err := m.data.keep(leftName, []byte(time.Now().UTC().Format(time.RFC3339)+"\n")); err != nil {
		return fmt.Errorf("the server has left the ring but could not record its departure in its data directory, so the server will rejoin if restarted: %w", err)
	}
	return nil
}

// recallLeave checks whether the server has left its ring. Only if it has not does it recall that ring, because a
// server that stays out must not appear to its peers to be waiting for it.
func (m *member) recallLeave() error {
	if m.data.dir == nil {
		return nil
	}
	_, err := os.Stat(filepath.Join(m.cfg.Data, leftName))
	if errors.Is(err, fs.ErrNotExist) {
		return m.recallRing()
	}
	m.returns = make(chan struct{})
	return err
}

// stayingOut reports whether the server left its ring before this start, and no operator has undone that.
func (m *member) stayingOut() bool {
	select {
	case <-m.returns:
		return false
	default:
		return m.returns != nil
	}
}

// letIn undoes a leave.
func (m *member) letIn() error {
	if m.returns == nil {
		return errNotLeft
	}
	if err := os.Remove(filepath.Join(m.cfg.Data, leftName)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.returnOnce.Do(func() { close(m.returns) })
	return nil
}

// stayOut blocks a server that has left the ring until the leave is undone or ctx ends.
func (m *member) stayOut(ctx context.Context) error {
	if m.returns == nil {
		return nil
	}
	why := errHasLeft{m.local.Addr}
	m.outside(why)
	m.log.Warn().Msg(why.Error())
	select {
	case <-m.returns:
		m.log.Info().Msg("an operator undid the leave; rejoining the ring")
		return m.recallRing()
	case <-ctx.Done():
		return ctx.Err()
	}
}
