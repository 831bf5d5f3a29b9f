package sharding

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/dataformat/shardtable"
	"github.com/chordkv/chord/internal/lock"
	"github.com/chordkv/chord/node"
)

const (
	maxMemberAddr  = 512
	idPrefixLength = 10
)

// Serve makes this program a member until ctx ends, and calls run, which may be nil, for each shard that it gains.
func (s *Service[S]) Serve(ctx context.Context, addr string, lease time.Duration, run func(context.Context, S)) error {
	if addr == "" || len(addr) > maxMemberAddr || !utf8.ValidString(addr) {
		return s.wrap(fmt.Errorf("%w: the address must be UTF-8 text of 1 to %d bytes", node.ErrInvalid, maxMemberAddr))
	}
	if !s.serving.CompareAndSwap(false, true) {
		return s.wrap(fmt.Errorf("%w: Serve is already running", node.ErrInvalid))
	}
	defer s.serving.Store(false)
	if run == nil {
		run = func(ctx context.Context, _ S) { <-ctx.Done() }
	}
	call := &serveCall[S]{idPrefix: rand.Text()[:idPrefixLength], addr: addr, lease: lease, run: run}
	for active := ctx.Err() == nil; active; active = pace.Pause(ctx, retryPause, nil) {
		if s.ctx.Err() != nil {
			return s.wrap(context.Cause(s.ctx))
		}
		m := &member[S]{Service: s, serveCall: call, id: call.idPrefix + rand.Text(), owned: make([]atomic.Pointer[ownership[S]], s.shards)}
		m.fenceSteps = make(chan struct{}, maxFenceSteps)
		if err := m.serve(ctx); permanent(err) || errors.Is(err, errReplaced) {
			return s.wrap(err)
		}
	}
	return nil
}

var errReplaced = fmt.Errorf("%w: a newer member has the same address", node.ErrCondition)

// serveCall is what the successive memberships of one call of Serve have in common.
type serveCall[S any] struct {
	idPrefix string // begins their IDs
	addr     string
	lease    time.Duration
	run      func(context.Context, S)
	joined   atomic.Bool // one of them has been in the table
}

// member is this program's part in a service for the duration of one lease.
type member[S any] struct {
	*Service[S]
	*serveCall[S]
	id         string
	validUntil atomic.Pointer[time.Time]
	owned      []atomic.Pointer[ownership[S]] // by index; set from the start of a shard until its handover is complete
	fenceSteps chan struct{}                  // a semaphore; see maxFenceSteps

	ctx context.Context // ends when the member must stop at once
	end context.CancelCauseFunc
}

// serve joins the service and runs the member's shards. It leaves the service when stay ends. It returns the reason for
// which the membership has ended.
func (m *member[S]) serve(stay context.Context) error {
	m.ctx, m.end = context.WithCancelCause(context.WithoutCancel(stay))
	defer m.end(nil)
	defer context.AfterFunc(m.Service.ctx, func() { m.end(context.Cause(m.Service.ctx)) })()
	context.AfterFunc(m.ctx, m.changed.notify)
	m.member.Store(m)
	leaseErr := m.acquireLease(stay)
	m.lastAttempt.Store(&leaseErr)
	if leaseErr != nil {
		return leaseErr
	}
	var tasks sync.WaitGroup
	tasks.Go(m.renewLease)
	tasks.Go(m.monitor)
	tasks.Go(func() { m.register(stay) })
	m.end(m.runShards(stay))
	tasks.Wait()
	err := context.Cause(m.ctx)
	m.cleanUp(stay.Err() == nil && errors.Is(err, lock.ErrDeposed))
	return err
}

// register keeps the member in the table until stay ends, and then marks it as leaving. It has its own goroutine, so
// that shards start and stop on time while it competes for the table.
func (m *member[S]) register(stay context.Context) {
	joining, cancel := context.WithCancel(m.ctx)
	defer cancel()
	defer context.AfterFunc(stay, cancel)()
	for active := true; active; active = pace.Pause(joining, min(m.lease/20, tablePoll), nil) {
		if m.view.Load().Index(m.id) >= 0 {
			continue
		}
		if m.hasEnded(m.id) { // another member has noticed first
			m.end(errLeaseGone)
			return
		}
		err := m.join(joining)
		m.lastAttempt.Store(&err)
		if permanent(err) || errors.Is(err, errReplaced) {
			m.end(err)
		}
	}
	if m.ctx.Err() != nil {
		return
	}
	// One lease is for the shards to stop, and one for the ring to record that. Serve must return even if it cannot.
	limit := time.AfterFunc(2*m.lease, func() { m.end(fmt.Errorf("%w: the handover has timed out", lock.ErrDeposed)) })
	defer limit.Stop()
	if err := m.updateTable(m.ctx, func(t *shardtable.Table) bool { return t.Leave(m.id) }); err != nil {
		m.end(err)
	}
	<-m.ctx.Done()
}

// join adds the member to the table. A program that joins again after losing its lease must not take its address back
// from the program that has replaced it meanwhile.
func (m *member[S]) join(ctx context.Context) error {
	if m.joined.Load() {
		if err := m.checkNotReplaced(ctx); err != nil {
			return err
		}
	}
	err := m.updateTable(ctx, func(t *shardtable.Table) bool { return t.Join(m.id, m.addr) })
	if err == nil {
		m.joined.Store(true)
	}
	return err
}

// checkNotReplaced returns errReplaced if a live member of another program has this member's address.
func (m *member[S]) checkNotReplaced(ctx context.Context) error {
	t, _, err := m.readTable(ctx)
	if err != nil {
		return err
	}
	for _, other := range t.Members {
		if other.Addr != m.addr || other.Leaving || strings.HasPrefix(other.ID, m.idPrefix) {
			continue
		}
		lease, err := m.version(ctx, m.leaseKey(other.ID))
		if err != nil {
			return err
		}
		if !lease.IsZero() {
			return errReplaced
		}
	}
	return nil
}

// runShards starts and stops shards as the table changes. It returns when the member has left or ended, and all its
// shards have stopped.
func (m *member[S]) runShards(stay context.Context) error {
	running := make(map[int]context.CancelFunc)
	stopped := make(chan int, m.shards)
	for leave := stay.Done(); m.ctx.Err() == nil; {
		v := m.view.Load()
		var row shardtable.Member // empty until the member has joined
		if i := v.Index(m.id); i >= 0 {
			row = v.Members[i]
		}
		m.reconcile(row.Shards, running, stopped)
		if len(running) == 0 && stay.Err() != nil && (row.Leaving || row.ID == "") {
			return nil
		}
		if len(running) == 0 && row.Leaving {
			return errReplaced
		}
		select {
		case <-v.outdated:
		case <-m.ctx.Done():
		case <-leave:
			leave = nil
		case index := <-stopped:
			delete(running, index)
			for range len(stopped) {
				delete(running, <-stopped)
			}
		}
	}
	for range running {
		<-stopped
	}
	return nil
}

// reconcile starts a goroutine for each assigned shard that has none, and tells the goroutines of all other shards to
// hand over. A goroutine sends its shard's index to stopped when it is done.
func (m *member[S]) reconcile(shards []int, running map[int]context.CancelFunc, stopped chan<- int) {
	assigned := make([]bool, m.shards)
	for _, index := range shards {
		assigned[index] = true
		if running[index] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(m.ctx)
		running[index] = cancel
		go func() {
			defer cancel()
			m.hold(ctx, index)
			stopped <- index
		}()
	}
	for index, handOver := range running {
		if !assigned[index] {
			handOver()
		}
	}
}

// shard returns the member's ownership of a shard, or nil. The ownership may be in the middle of a handover.
func (m *member[S]) shard(index int) *ownership[S] {
	if shard := m.owned[index].Load(); shard != nil && m.leaseValid() {
		return shard
	}
	return nil
}

// cleanUp deletes the lease and the row of a member that has ended. If the program is about to rejoin, the row stays,
// so that the next membership can inherit its shards. If cleanUp fails, the lease expires and another member removes
// the row.
func (m *member[S]) cleanUp(rejoining bool) {
	ctx, cancel := context.WithTimeout(context.Background(), lock.ReleaseTimeout)
	defer cancel()
	if _, _, err := m.store.Do(ctx, del(m.leaseKey(m.id))); err == nil && !rejoining {
		_ = m.updateTable(ctx, func(t *shardtable.Table) bool { return t.Remove(m.id) })
	}
}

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
	for pause := m.lease / 5; pace.Pause(m.ctx, pause, nil); {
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
	for pace.Pause(m.ctx, min(m.lease/20, maxMonitorPause), nil) {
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
