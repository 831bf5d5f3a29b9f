package quota

import (
	"context"
	"slices"
	"sync"
)

// modest is the most that an account may hold and still use the reserve of the pool.
const modest = 512 << 10

// Pool is the memory that all accounts share. It is safe for concurrent use.
//
// The pool has three parts. A quarter is shared by all accounts. An eighth is a reserve for modest accounts, so that
// large reads cannot starve them. The remaining five eighths hold unread replies and the account with priority.
// Credit comes on top of these; see [Borrow].
type Pool struct {
	size int

	mu       sync.Mutex
	shared   int      // bytes held by the accounts without priority
	unread   int      // bytes of replies that clients have not read yet
	lent     int      // bytes of credit
	priority *Account // nil if no account needs it
	starved  bool     // the account with priority, or a borrower, is waiting for unread replies
	queue    []*waiter
}

// waiter is a goroutine that waits until its account holds some number of bytes.
type waiter struct {
	account *Account
	bytes   int
	borrows bool // the bytes are a credit
	granted chan struct{}
}

// NewPool returns a pool of size bytes.
func NewPool(size int) *Pool { return &Pool{size: size} }

// Used returns how many bytes the accounts and the unread replies hold, including credit.
func (p *Pool) Used() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.used() + p.lent
}

// Starved reports whether a command is waiting for memory that unread replies hold.
func (p *Pool) Starved() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.starved
}

// maxHeld returns the most that one account can hold.
func (p *Pool) maxHeld() int { return p.size / 8 * 5 }

// wait returns when w has been served or ctx has ended.
func (p *Pool) wait(ctx context.Context, w *waiter) {
	p.mu.Lock()
	p.queue = append(p.queue, w)
	p.wake()
	p.mu.Unlock()
	select {
	case <-w.granted:
	case <-ctx.Done():
		p.mu.Lock()
		defer p.mu.Unlock()
		p.queue = slices.DeleteFunc(p.queue, func(other *waiter) bool { return other == w })
		p.wake()
	}
}

// The caller of the methods below holds the lock.

func (p *Pool) used() int {
	if p.priority == nil {
		return p.shared + p.unread
	}
	return p.shared + p.unread + p.priority.holds()
}

// grant raises the holding of an account to at least bytes, and reports whether the pool had room for that.
func (p *Pool) grant(a *Account, bytes int) bool {
	more, reserve := bytes-a.holds(), p.size/8
	var fits bool
	switch {
	case more <= 0:
		return true
	case a == p.priority:
		fits = bytes+p.unread <= p.maxHeld()
	case bytes <= modest:
		fits = p.shared+more <= p.size/4+reserve && p.used()+more <= p.size
	default: // while the pool is starved, new large replies would keep it so
		fits = !p.starved && p.shared+more <= p.size/4 && p.used()+more <= p.size-reserve
	}
	if fits {
		p.set(a, bytes)
	}
	return fits
}

// set changes the holding of an account.
func (p *Pool) set(a *Account, bytes int) {
	if a != p.priority {
		p.shared += bytes - a.holds()
	}
	a.held.Store(int64(bytes))
}

// wake serves the waiters for which there is room. If no account has priority, the first waiter that does not fit
// gets it.
func (p *Pool) wake() {
	p.starved = false
	lending := true
	p.queue = slices.DeleteFunc(p.queue, func(w *waiter) bool {
		if w.borrows {
			if lending = lending && p.lend(w); lending {
				close(w.granted)
			}
			return lending
		}
		granted := p.grant(w.account, w.bytes)
		if !granted && p.priority == nil {
			p.priority, p.shared = w.account, p.shared-w.account.holds()
			granted = p.grant(w.account, w.bytes)
		}
		if granted {
			close(w.granted)
		} else if w.account == p.priority {
			p.starved = true
		}
		return granted
	})
}
