package quota

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
)

// Scope is a context that charges an account. It is either one attempt of [Do], whose memory is released when the
// attempt ends, or the account itself, whose memory is released by [Account.Settle]. A nil *Scope has no limit.
type Scope struct {
	context.Context
	account *Account
	attempt bool // its code may hold locks, and so must not wait for memory
	taken   atomic.Int64
}

type scopeKey struct{}

// Value implements context.Context.
func (s *Scope) Value(key any) any {
	if key == (scopeKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// From returns the innermost scope of ctx, or nil if it has none.
func From(ctx context.Context) *Scope {
	if s, ok := ctx.(*Scope); ok {
		return s
	}
	s, _ := ctx.Value(scopeKey{}).(*Scope)
	return s
}

// Account returns the account that s charges. s must not be nil.
func (s *Scope) Account() *Account { return s.account }

// PoolSize returns the size of the pool in bytes.
func (s *Scope) PoolSize() int {
	if s == nil {
		return math.MaxInt
	}
	return s.account.pool.size
}

// Contended reports whether any account is waiting for memory.
func (s *Scope) Contended() bool {
	if s == nil {
		return false
	}
	p := s.account.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.queue) > 0
}

// HasPriority reports whether the account has priority. It must then not wait for anything that another account may hold
// while that account waits for memory.
func (s *Scope) HasPriority() bool {
	if s == nil || !s.account.engaged.Load() {
		return false
	}
	p := s.account.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.priority == s.account
}

// ShouldSettle reports whether the account uses so much memory that it should be settled before its next command.
// Otherwise the commands of a long pipeline, which each fit, could together exceed the limit of one account.
func (s *Scope) ShouldSettle() bool {
	return s != nil && (s.account.credit.Load() > 0 || int(s.account.used.Load()) > max(s.account.pool.size/16, Allowance))
}

// Take charges bytes that the caller is about to allocate. It never blocks. It fails with [ErrTooLarge], or with an
// [ErrExhausted] that [Await] can wait on.
func (s *Scope) Take(bytes int) error {
	if s == nil {
		return nil
	}
	err := s.account.take(bytes, false)
	if err == nil {
		s.taken.Add(int64(bytes))
	}
	return err
}

// Force is like Take, but exceeds the limits instead of failing. It is for a copy of data that has already been
// admitted, when the command has taken effect and can no longer fail.
func (s *Scope) Force(bytes int) {
	if s != nil {
		_ = s.account.take(bytes, true) // cannot fail
		s.taken.Add(int64(bytes))
	}
}

// Taken returns how many bytes the scope holds.
func (s *Scope) Taken() int {
	if s == nil {
		return 0
	}
	return int(s.taken.Load())
}

// Return undoes a Take.
func (s *Scope) Return(bytes int) {
	if s != nil {
		s.taken.Add(-int64(bytes))
		s.account.used.Add(-int64(bytes))
	}
}

// Release returns everything that an attempt has taken so far.
func (s *Scope) Release() {
	if s != nil && s.attempt {
		s.Return(int(s.taken.Load()))
	}
}

// Detach returns a copy of ctx that charges a new account, for work that continues after the account of ctx is
// settled. The caller must call done when that work has finished.
func Detach(ctx context.Context) (detached context.Context, done func()) {
	s := From(ctx)
	if s == nil {
		return ctx, func() {}
	}
	a := s.account.pool.NewAccount()
	return a.Attach(ctx), func() { a.Settle(0) }
}

// Await waits for memory after [Scope.Take] has failed with err, and reports whether the caller should try again. It
// returns false if ctx ends first, or if waiting cannot cure err. Within an attempt of [Do] it also returns false, and
// Do waits instead.
func Await(ctx context.Context, err error) bool {
	if err == nil {
		return false
	}
	short, ok := errors.AsType[shortage](err)
	s := From(ctx)
	return ok && s != nil && !s.attempt && s.account.await(ctx, short.bytes) == nil
}

// Acquire is like [Scope.Take] on the scope of ctx, but waits for memory. The caller must hold no locks.
func Acquire(ctx context.Context, bytes int) error {
	for {
		if err := From(ctx).Take(bytes); !Await(ctx, err) {
			return err
		}
	}
}

// Do calls attempt with a new scope, and releases the memory of that scope afterward. If attempt fails for lack of
// memory, Do waits and calls it again. An attempt that fails this way must have had no effect.
func Do(ctx context.Context, attempt func(ctx context.Context) error) error {
	outer := From(ctx)
	if outer == nil {
		return attempt(ctx)
	}
	s := &Scope{Context: ctx, account: outer.account, attempt: true}
	for {
		err := attempt(s)
		if s.Release(); !Await(ctx, err) {
			return err
		}
	}
}
