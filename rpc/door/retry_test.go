package door_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/retry/retrytest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// scripted is a server whose responses a test dictates.
type scripted struct {
	respond func(op node.Op) error
	time    func() node.RingTime
}

func (s scripted) Do(_ context.Context, op node.Op) (node.Result, error) {
	return node.Result{}, s.respond(op)
}

func (s scripted) DoEach(_ context.Context, ops []node.Op, answer func(int, node.Result, error)) {
	for i, op := range ops {
		answer(i, node.Result{}, s.respond(op))
	}
}

func (s scripted) RingTime() node.RingTime { return s.time() }

var frontend = retrytest.Sender{Put: func(t *testing.T, respond func(node.Op) error) error {
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	k := door.NewLocalKeys(nil, scripted{respond, func() node.RingTime { return node.RingTime{} }})
	_, err := k.Do(ctx, node.Op{Kind: node.OpPut, Key: []byte("k")})
	return err
}}

func TestFailureSequences(t *testing.T) { frontend.Run(t, raced.Bubble) }

// A command behind a large transaction waits for nearly all of its timeout, but no longer.
func TestQueuedCommandUsesItsTimeout(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		began := time.Now()
		err := frontend.Put(t, func(node.Op) error {
			time.Sleep(500 * time.Millisecond)
			return node.ErrQueued
		})
		if took := time.Since(began); !errors.Is(err, node.ErrQueued) || took < 4*time.Second || took > 5*time.Second {
			t.Errorf("got %v after %v of virtual time, want ErrQueued after 4 to 5 s", err, took)
		}
	})
}

// Every attempt carries the command's deadline in the ring's time, and a retry carries the time of the first attempt.
func TestWritesCarryTheirDeadline(t *testing.T) {
	for _, keys := range []int{1, 2} { // a single write, and a batch
		raced.Bubble(t, func(t *testing.T) {
			const ringAhead, timeout = time.Hour, 3 * time.Second
			began, retried := time.Now().Add(ringAhead), false
			k := door.NewLocalKeys(nil, scripted{
				time: func() node.RingTime { return node.RingTime{Agreed: time.Now().Add(ringAhead), Local: time.Now()} },
				respond: func(op node.Op) error {
					if op.Deadline != began.Add(timeout).UnixMilli() || op.Issued != began.UnixMilli() {
						t.Errorf("got the deadline %d and the time of issue %d for a write that began at %d", op.Deadline, op.Issued, began.UnixMilli())
					}
					if op.Key[0] != 'a' {
						return nil
					}
					if retried = op.Age > time.Second; !retried {
						return node.ErrUnknown
					}
					return nil
				},
			})
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			k.DoAll(ctx, []node.Op{{Kind: node.OpPut, Key: []byte("a")}, {Kind: node.OpPut, Key: []byte("b")}}[:keys])
			if !retried {
				t.Error("the write was not retried")
			}
		})
	}
}

// An error without a class would reach a Redis client as ERR, which says that the command was wrong.
func TestTransientErrorsHaveAClass(t *testing.T) {
	for _, err := range []error{
		node.ErrNotReady, node.ErrUnreachable, node.ErrNotSent, node.ErrNoNode, node.ErrNotOwner, node.ErrSuperseded, node.ErrNotFilled,
		node.ErrAnother, node.ErrNoRoute, node.ErrSilent, node.ErrOverdue, node.ErrWrongCluster, node.ErrEncryption, node.ErrClockSkew,
	} {
		if got := door.FailureOf(err); got != door.Unavailable {
			t.Errorf("%q: got the class %q, want %q", err, got, door.Unavailable)
		}
	}
}
