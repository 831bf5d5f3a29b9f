package sharding

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/dataformat/shardtable"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
)

// A member's lease is a key with a TTL. The key is created before the member's ID appears in any other key, and a
// renewal cannot create it again. A missing lease key therefore proves that the member has ended for good.

const (
	// monitored is how many of the following members each member checks. With more than one, a crashed member is
	// removed in time even if its neighbor in the table crashes a few seconds later.
	monitored = 3
	// maxMonitorPause limits the time between the expiry of a lease and its discovery.
	maxMonitorPause = 500 * time.Millisecond
)

var (
	errLeaseLate = fmt.Errorf("%w: it was not renewed in time", lock.ErrDeposed)
	errLeaseGone = fmt.Errorf("%w: its key has expired or was deleted", lock.ErrDeposed)
)

// acquireLease creates the lease key.
func (m *member[S]) acquireLease(ctx context.Context) error {
	m.validUntil.Store(new(lock.LeaseDeadline(m.lease)))
	_, _, err := m.store.Do(ctx, expiring(put(m.leaseKey(m.id), []byte(m.addr)), m.lease))
	return err
}

// renewLease keeps the lease until the membership ends. It ends the membership if the lease is lost.
func (m *member[S]) renewLease() {
	expiry := time.AfterFunc(time.Until(*m.validUntil.Load()), func() { m.end(errLeaseLate) })
	defer expiry.Stop()
	for pause := m.lease / 5; sleep(m.ctx, pause); {
		until := lock.LeaseDeadline(m.lease)
		_, _, err := m.store.Do(m.ctx, node.Op{Kind: node.OpTouch, Key: []byte(m.leaseKey(m.id)), TTL: m.lease})
		switch {
		case err == nil:
			m.validUntil.Store(&until)
			expiry.Reset(time.Until(until))
			pause = m.lease / 5
		case errors.Is(err, clienterr.ErrNotFound):
			m.end(errLeaseGone)
		case permanent(err):
			m.end(err)
		default:
			pause = m.lease / 50
		}
	}
}

// leaseValid reports whether the membership lasts. It reads the clock, because after a pause of the program the caller
// can run before the timer that ends the membership.
func (m *member[S]) leaseValid() bool {
	if time.Until(*m.validUntil.Load()) <= 0 {
		m.end(errLeaseLate)
	}
	return m.ctx.Err() == nil
}

// hasEnded reports whether a member's lease key is known to be missing.
func (m *member[S]) hasEnded(id string) bool {
	version, err := m.version(m.ctx, m.leaseKey(id))
	return err == nil && version.IsZero()
}

// monitor removes crashed members from the table, until the membership ends. Each member checks only a few others, so
// the load on the ring grows linearly with the number of members.
func (m *member[S]) monitor() {
	for sleep(m.ctx, min(m.lease/20, maxMonitorPause)) {
		v := m.view.Load()
		own := v.Index(m.id)
		if own < 0 {
			continue
		}
		others := slices.Concat(v.Members[own+1:], v.Members[:own])
		next := min(monitored, len(others))
		ended := m.endedAmong(others[:next])
		if len(ended) == 0 {
			continue
		}
		ended = append(ended, m.endedAmong(others[next:])...) // members often crash together
		if err := m.updateTable(m.ctx, func(t *shardtable.Table) bool { return t.Remove(ended...) }); err != nil {
			m.end(err)
		}
	}
}

// endedAmong returns the IDs of the members that are known to have ended.
func (m *member[S]) endedAmong(members []shardtable.Member) []string {
	ids := make([]string, len(members))
	var reads sync.WaitGroup
	for i, other := range members {
		reads.Go(func() {
			if m.hasEnded(other.ID) {
				ids[i] = other.ID
			}
		})
	}
	reads.Wait()
	return slices.DeleteFunc(ids, func(id string) bool { return id == "" })
}
