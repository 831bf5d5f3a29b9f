package deadline

import (
	"context"
	"sync/atomic"
	"time"
)

// Source returns the same context to all callers that start at about the same time. It is safe for concurrent use.
type Source struct {
	Timeout time.Duration
	Slack   time.Duration // how much earlier than Timeout a context may end

	latest atomic.Pointer[shared]
}

// shared is a context that has no values, and that only its deadline ends.
type shared struct {
	context.Context
	began time.Time
}

type sharedKey struct{}

// Value implements context.Context.
func (s *shared) Value(key any) any {
	if key == (sharedKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// After returns a context that ends at most Timeout after now, and at most Slack earlier. It needs no cancellation.
func (s *Source) After(now time.Time) context.Context {
	if latest := s.latest.Load(); latest != nil {
		if age := now.Sub(latest.began); age >= 0 && age <= s.Slack {
			return latest
		}
	}
	ctx, cancel := context.WithDeadline(context.Background(), now.Add(s.Timeout))
	_ = cancel // the timer releases the context
	next := &shared{ctx, now}
	s.latest.Store(next)
	return next
}

// Shared returns the context of a [Source] from which ctx has inherited its deadline, or nil if there is none. The
// result has none of the values of ctx, and does not end when ctx is canceled.
func Shared(ctx context.Context) context.Context {
	s, ok := ctx.Value(sharedKey{}).(*shared)
	if !ok {
		return nil
	}
	inherited, _ := s.Deadline()
	if own, _ := ctx.Deadline(); !own.Equal(inherited) {
		return nil
	}
	return s
}
