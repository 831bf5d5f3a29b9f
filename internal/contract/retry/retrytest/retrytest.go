package retrytest

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/chordkv/chord/node/kv"
)

// Sender describes the sender under test.
type Sender struct {
	// Put writes one key with retries. It must pass each attempt to respond, which returns that attempt's error.
	Put func(t *testing.T, respond func(op kv.Op) error) error
	// WaitsForSpace is true if the sender retries after kv.ErrStoreFull.
	WaitsForSpace bool
	// StaysUnknown is retry.Attempts.StayUnknown.
	StaysUnknown bool
}

// Case is one sequence of responses, and what a sender must make of it.
type Case struct {
	Name      string
	responses []error // the last one is repeated
	want      error
	unknown   bool // the final error matches kv.ErrUnknown
	attempts  int  // 0: at least one for each response
	newID     bool // the second attempt has a new request ID
}

var (
	errNoQuorum  = fmt.Errorf("%w: %w", kv.ErrKeysClosed, kv.ErrConsistency)
	errForgotten = fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	errExists    = &kv.ConditionError{Conflict: kv.Exists}
)

// Cases returns the table for a sender.
func (s Sender) Cases() []Case {
	full := Case{Name: "full, success", responses: []error{kv.ErrStoreFull, nil}, want: kv.ErrStoreFull, attempts: 1}
	if s.WaitsForSpace {
		full.want, full.attempts, full.newID = nil, 2, true
	}
	return []Case{
		full,
		{Name: "no route, success", responses: []error{kv.ErrNoRoute, nil}, attempts: 2},
		{Name: "overdue, success", responses: []error{kv.ErrOverdue, nil}, attempts: 2},
		{Name: "queued many times, success", responses: append(slices.Repeat([]error{kv.ErrQueued}, 6), nil), attempts: 7},
		{Name: "no quorum", responses: []error{errNoQuorum}, want: kv.ErrKeysClosed},
		{Name: "no quorum for lack of space", responses: []error{errors.Join(errNoQuorum, kv.ErrStoreFull)}, want: kv.ErrKeysClosed},
		{Name: "condition", responses: []error{errExists}, want: kv.ErrCondition, attempts: 1},
		{Name: "invalid", responses: []error{kv.ErrInvalid}, want: kv.ErrInvalid, attempts: 1},
		{Name: "unknown, success", responses: []error{kv.ErrUnknown, nil}, attempts: 2},
		{Name: "unknown, no route, success", responses: []error{kv.ErrUnknown, kv.ErrNoRoute, nil}, attempts: 3},
		{Name: "unknown, no quorum", responses: []error{kv.ErrUnknown, errNoQuorum}, want: kv.ErrKeysClosed, unknown: true},
		{Name: "unknown, full", responses: []error{kv.ErrUnknown, kv.ErrStoreFull}, want: kv.ErrStoreFull, unknown: true},
		{Name: "unknown, forgotten", responses: []error{kv.ErrUnknown, errForgotten}, want: kv.ErrForgotten, unknown: true, attempts: 2},
		{Name: "unknown, invalid", responses: []error{kv.ErrUnknown, kv.ErrInvalid}, want: kv.ErrInvalid, unknown: true, attempts: 2},
		{Name: "unknown, condition", responses: []error{kv.ErrUnknown, errExists}, want: kv.ErrCondition, unknown: s.StaysUnknown, attempts: 2},
	}
}

// Run checks every case in a subtest, which it passes through wrap, such as raced.Bubble.
func (s Sender) Run(t *testing.T, wrap func(*testing.T, func(*testing.T))) {
	for _, c := range s.Cases() {
		t.Run(c.Name, func(t *testing.T) {
			wrap(t, func(t *testing.T) {
				if err := s.Check(t, c); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// Check runs one case, and returns what the sender did wrong.
func (s Sender) Check(t *testing.T, c Case) error {
	var mu sync.Mutex
	var sent []kv.Op
	err := s.Put(t, func(op kv.Op) error {
		mu.Lock()
		defer mu.Unlock()
		sent = append(sent, op)
		return c.responses[min(len(sent), len(c.responses))-1]
	})
	mu.Lock()
	defer mu.Unlock()
	if !errors.Is(err, c.want) || errors.Is(err, kv.ErrUnknown) != c.unknown {
		return fmt.Errorf("got the error %v; want %v, with an unknown outcome: %v", err, c.want, c.unknown)
	}
	if c.attempts > 0 && len(sent) != c.attempts || c.attempts == 0 && len(sent) < len(c.responses) {
		return fmt.Errorf("the sender made %d attempts for the responses %v", len(sent), c.responses)
	}
	for i, op := range sent {
		retry := i > 0 && errors.Is(c.responses[0], kv.ErrUnknown)
		if op.Retry != retry || retry && op.Age <= 0 {
			return fmt.Errorf("attempt %d has Retry %v and Age %v, want Retry %v", i+1, op.Retry, op.Age, retry)
		}
		if renewed := op.Request != sent[0].Request; op.Request == (kv.RequestID{}) || renewed != (c.newID && i > 0) {
			return fmt.Errorf("attempt %d has the request ID %v, and the first attempt had %v", i+1, op.Request, sent[0].Request)
		}
	}
	return nil
}
