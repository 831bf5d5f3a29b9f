package chord

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/clienterr"
)

// Lead waits until no other program leads under the key, and then calls f as the leader. When f returns, Lead steps
// down. Leadership is a [Lock] that is held while f runs: see [Client.Lock] for the lease, the options and the keys.
//
// The context of f ends when ctx ends or leadership is lost, and f should then return promptly. The fencing token is
// newer than that of every earlier leader: see [Lock.Fence].
//
// Lead returns the error of f. The error also matches [ErrDeposed] if leadership was lost before f returned. To run for
// leader again, call Lead in a loop.
func (c *Client) Lead(ctx context.Context, key string, f func(ctx context.Context, fence Version) error, options ...Option) (err error) {
	l, err := c.Lock(ctx, key, options...)
	if err != nil {
		return err
	}
	defer func() {
		if lost := l.Unlock(); errors.Is(lost, ErrDeposed) { // after another error, the lease expires by itself
			err = clienterr.Combine(lost, err)
		}
	}()
	term, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(l.Context(), func() { cancel(context.Cause(l.Context())) })()
	return f(term, l.Fence())
}

// Fenced returns a condition for [Client.Txn]: fence must be the current fencing token of the lock or election with the
// given key. Once the holder has released the lock, or another program has acquired it, the transaction fails with
// [ErrConflict]. The key must have the same hash tag as the transaction's other keys.
func Fenced(key string, fence Version) Op {
	if fence.IsZero() { // it would require a missing key, and so pass while nobody leads
		fence.Origin = 1
	}
	return Get(key, IfVersion(fence))
}
