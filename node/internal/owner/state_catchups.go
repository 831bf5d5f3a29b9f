package owner

import (
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/node/internal/reconcile"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// catchUps holds the progress of the servers that are behind, summed over all virtual nodes and all attempts.
type catchUps struct {
	mu  sync.Mutex
	all []*catchUp
}

// catchUp is the progress of one server. It lasts until a status report finds the server in sync or down. Only
// reports notice a stall, which is enough because chordd samples its own status every ten seconds.
type catchUp struct {
	kv.Member // only the address is set until the first transfer
	running   []*transfer
	copied    int64         // records, by the transfers that have ended
	err       error         // of the last transfer
	atFault   string        // the address of the server whose store has caused err
	busy      time.Duration // for how long transfers have run; waiting for the next one says nothing about the rate
	used      time.Time     // the last transfer or report
	advanced  time.Time     // when a report last found progress
	reported  replication.Lag
}

// transfer is a running comparison with a server that is behind.
type transfer struct {
	node     *Node
	to       string // the address of that server
	arc      ring.Arc
	progress *reconcile.Progress
	before   int64 // progress.Moved at the start
}

func (t *transfer) copied() int64 { return t.progress.Moved.Load() - t.before }

// entry returns the progress of a server, which it creates if necessary. The caller must hold mu.
func (s *catchUps) entry(addr string, now time.Time) *catchUp {
	i := slices.IndexFunc(s.all, func(c *catchUp) bool { return c.Addr == addr })
	if i < 0 {
		// A program that never asks for a report must not accumulate entries.
		s.all = slices.DeleteFunc(s.all, func(c *catchUp) bool { return len(c.running) == 0 && now.Sub(c.used) > time.Hour })
		i = len(s.all)
		s.all = append(s.all, &catchUp{Member: kv.Member{Addr: addr}, advanced: now})
	}
	c := s.all[i]
	if len(c.running) > 0 {
		c.busy += now.Sub(c.used)
	}
	c.used = now
	return c
}

func (s *catchUps) begin(m kv.Member, t *transfer, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.entry(m.Addr, now)
	if !c.Is(m) {
		c.Member, c.busy, c.copied = m, 0, 0
	}
	c.running = append(c.running, t)
}

func (s *catchUps) end(t *transfer, err error, atFault string, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.entry(t.to, now)
	c.running = slices.DeleteFunc(c.running, func(other *transfer) bool { return other == t })
	c.copied += t.copied()
	c.err, c.atFault = err, atFault
}

// at returns the identity of the server at addr and its running transfers. The identity is zero if no transfer to that
// server has begun.
func (s *catchUps) at(addr string) (kv.Member, []*transfer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all {
		if c.Addr == addr {
			return c.Member, slices.Clone(c.running)
		}
	}
	return kv.Member{}, nil
}

// transfers returns all running transfers.
func (s *catchUps) transfers() (all []*transfer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all {
		all = append(all, c.running...)
	}
	return all
}

// report adds the progress to the list of all servers that are behind, and forgets the other servers.
func (s *catchUps) report(behind []replication.Lag, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = slices.DeleteFunc(s.all, func(c *catchUp) bool {
		catchingUp := slices.ContainsFunc(behind, func(l replication.Lag) bool { return l.Addr == c.Addr && l.State != replication.Down })
		return !catchingUp && len(c.running) == 0
	})
	for i := range behind {
		if l := &behind[i]; l.State != replication.Down {
			s.addProgress(l, now)
		}
	}
}

// addProgress adds the progress of one server. The caller must hold mu.
func (s *catchUps) addProgress(l *replication.Lag, now time.Time) {
	c := s.entry(l.Addr, now)
	l.Copied = c.copied
	for _, t := range c.running {
		l.Copied += t.copied()
	}
	if c.err != nil && l.BlockedBy == "" {
		l.Error = c.err.Error()
		if c.atFault != l.Addr {
			l.BlockedBy = c.atFault
		}
	}
	// Only a few repairs run at a time. If they are stalled, their own servers are reported.
	queued := len(c.running) == 0 && c.err == nil && slices.ContainsFunc(s.all, func(other *catchUp) bool { return len(other.running) > 0 })
	if l.Copied > c.reported.Copied || l.Share < c.reported.Share || queued {
		c.advanced = now
	}
	l.IdleMS = now.Sub(c.advanced).Milliseconds()
	if l.Copied > 0 && !l.Stalled() {
		l.LeftMS = int64(float64(c.busy.Milliseconds()) * float64(l.Left) / float64(l.Copied))
	}
	c.reported = *l
}
