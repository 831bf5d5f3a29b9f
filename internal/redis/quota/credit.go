package quota

import (
	"context"
	"math"
)

// A connection that waits for the reply to a program must not do so with priority. The program needs memory at its
// owner, which is either this server or one whose connections may in turn be waiting for this server. The memory for
// such replies is therefore a credit, which comes from a share that programs never use.

// CreditFor returns the total credit that a pool of that size gives in addition. It is half of what one account can
// hold, because a program needs twice the size of its reply.
func CreditFor(size int) int { return size / 16 * 5 }

// Credit returns the bytes that [Borrow] has added to the account since it was last settled.
func (s *Scope) Credit() int {
	if s == nil {
		return math.MaxInt
	}
	return int(s.account.credit.Load())
}

// Borrow lets the account of ctx use up to so many more bytes until it is settled, and returns its credit. It waits in
// arrival order, and fails with [ErrExhausted] if ctx ends first. An account borrows only once, so borrowers never wait
// for each other in a cycle. Calls for one account must not overlap.
func Borrow(ctx context.Context, bytes int) (int, error) {
	s := From(ctx)
	if credit := s.Credit(); credit > 0 {
		return min(credit, bytes), nil
	}
	s.Yield()
	a := s.account
	a.engaged.Store(true)
	w := &waiter{account: a, bytes: min(bytes, CreditFor(a.pool.size)), borrows: true, granted: make(chan struct{})}
	if a.pool.wait(ctx, w); s.Credit() < w.bytes {
		return 0, ErrExhausted
	}
	return w.bytes, nil
}

// Yield gives up the account's priority, if the rest of the pool has room for what the account uses. Call it before
// waiting for a program.
func (s *Scope) Yield() {
	if s == nil || !s.account.engaged.Load() {
		return
	}
	a, p := s.account, s.account.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if need := min(a.holds(), holdingFor(int(a.used.Load()))); p.priority == a && p.shared+need <= p.size-p.maxHeld() {
		p.set(a, 0)
		p.priority = nil
		p.set(a, need)
		p.wake()
	}
}

// lend gives a waiter its credit, and reports whether there was room. The reply will outlast the credit, so it must
// also fit among the unread replies. The caller holds the lock.
func (p *Pool) lend(w *waiter) bool {
	if p.lent+w.bytes > CreditFor(p.size) {
		return false
	}
	if p.unread+p.lent+w.bytes > p.maxHeld() {
		p.starved = true
		return false
	}
	p.lent += w.bytes
	w.account.credit.Store(int64(w.bytes))
	w.account.used.Add(-int64(w.bytes))
	return true
}
