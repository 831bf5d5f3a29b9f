package quota

import (
	"context"
	"errors"
	"sync/atomic"
)

// Allowance is how many bytes an account may use without drawing on the pool.
const Allowance = 64 << 10

var (
	// ErrTooLarge means that a command needs more memory than the pool gives to one account. A retry will not help.
	ErrTooLarge = errors.New("the command needs more memory than the server allows one client")
	// ErrExhausted means that other accounts are using the memory that a command needs. A retry may succeed.
	ErrExhausted = errors.New("the server's memory budget for reads and replies is in use by other clients")
)

// Refused reports whether err is one of the errors of this package.
func Refused(err error) bool {
	return err != nil && (errors.Is(err, ErrExhausted) || errors.Is(err, ErrTooLarge))
}

// Short reports whether err comes from an account of this server, so that waiting here can cure it.
func Short(err error) bool {
	_, ok := errors.AsType[shortage](err)
	return ok
}

// shortage is an ErrExhausted that records how many bytes the account would have used.
type shortage struct{ bytes int }

func (shortage) Error() string { return ErrExhausted.Error() }
func (shortage) Unwrap() error { return ErrExhausted }

// Account tracks the memory of one connection. Its commands may take memory concurrently, but must have finished
// before [Account.Settle] is called.
type Account struct {
	pool    *Pool
	used    atomic.Int64 // bytes that commands have taken, less the credit
	held    atomic.Int64 // bytes that the pool has granted; written under the lock of the pool
	credit  atomic.Int64 // see Borrow; written under the lock of the pool
	engaged atomic.Bool  // the account has locked the pool since it was last settled
	root    Scope
}

// NewAccount returns an account that holds nothing.
func (p *Pool) NewAccount() *Account {
	a := &Account{pool: p}
	a.root = Scope{Context: context.Background(), account: a}
	return a
}

// Context returns a context that never ends and that charges the account.
func (a *Account) Context() context.Context { return &a.root }

// Attempt returns a scope like those of [Do], for a caller that decides by itself how long to wait for memory.
func (a *Account) Attempt() *Scope {
	return &Scope{Context: context.Background(), account: a, attempt: true}
}

// Attach returns a copy of ctx that charges the account.
func (a *Account) Attach(ctx context.Context) context.Context {
	return &Scope{Context: ctx, account: a}
}

func (a *Account) holds() int { return int(a.held.Load()) }

// holdingFor returns the holding that covers a use of so many bytes. It rounds up, so that a series of small
// allocations rarely locks the pool.
func holdingFor(used int) int { return max(used-1, 0) / Allowance * Allowance }

// take adds bytes to the account. If force is set, it exceeds the limits instead of failing.
func (a *Account) take(bytes int, force bool) error {
	used := int(a.used.Add(int64(bytes)))
	if used <= Allowance+a.holds() {
		return nil
	}
	p, need := a.pool, holdingFor(used)
	a.engaged.Store(true)
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case force:
		p.set(a, max(need, a.holds()))
		return nil
	case need > p.maxHeld():
		a.used.Add(-int64(bytes))
		return ErrTooLarge
	case !p.grant(a, need):
		a.used.Add(-int64(bytes))
		return shortage{used}
	}
	return nil
}

// await gives back what the account holds but does not use, and waits until it can use so many bytes. It asks for up
// to twice as much, because the command may need more than it had reached when it failed.
func (a *Account) await(ctx context.Context, bytes int) error {
	p := a.pool
	w := &waiter{account: a, bytes: max(holdingFor(bytes), min(holdingFor(2*bytes), p.maxHeld()/2)), granted: make(chan struct{})}
	p.mu.Lock()
	p.set(a, min(a.holds(), holdingFor(int(a.used.Load()))))
	p.mu.Unlock()
	if p.wait(ctx, w); ctx.Err() != nil {
		return ErrExhausted
	}
	return nil
}

// Settle gives back all memory of the account, except for a reply of the given size. If that reply draws on the pool,
// Settle returns a function that the caller must call once the reply has been written or dropped. Otherwise it returns
// nil.
func (a *Account) Settle(reply int) (written func()) {
	if a.used.Load() != 0 {
		a.used.Store(0)
	}
	if !a.engaged.Load() {
		return nil
	}
	a.engaged.Store(false)
	p, unread := a.pool, holdingFor(reply)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.set(a, 0)
	p.lent -= int(a.credit.Swap(0))
	if p.priority == a {
		p.priority = nil
	}
	p.unread += unread
	p.wake()
	if unread == 0 {
		return nil
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unread -= unread
		p.wake()
	}
}
