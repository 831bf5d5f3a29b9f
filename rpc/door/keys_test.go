package door_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/doortest"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// disturbed is a ring that does to an operation what a test says. It notes those that it is given.
type disturbed struct {
	door.Ring
	disturb func(op node.Op, next func() (node.Result, error)) (node.Result, error)

	mu  sync.Mutex
	ops []node.Op
}

func (d *disturbed) Do(ctx context.Context, op node.Op) (node.Result, error) {
	d.mu.Lock()
	d.ops = append(d.ops, op)
	d.mu.Unlock()
	next := func() (node.Result, error) { return d.Ring.Do(ctx, op) }
	if d.disturb == nil {
		return next()
	}
	return d.disturb(op, next)
}

// writes returns the writes that the ring was given.
func (d *disturbed) writes() (writes []node.Op) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, op := range d.ops {
		if op.Kind != node.OpGet {
			writes = append(writes, op)
		}
	}
	return writes
}

// inRing runs f in virtual time with a ring of one, and a deadline as that of a command.
func inRing(t *testing.T, f func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys)) {
	t.Helper()
	raced.Bubble(t, func(t *testing.T) {
		d := &disturbed{Ring: doortest.New(t)}
		ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
		defer cancel()
		f(t, ctx, d, door.NewKeys(d))
	})
}

// plusOne adds one to a decimal number.
func plusOne(old *node.Result) (*node.Op, error) {
	n, _ := strconv.Atoi(string(old.Value))
	return &node.Op{Kind: node.OpPut, Value: []byte(strconv.Itoa(n + 1))}, nil
}

func put(t *testing.T, r door.Ring, key, value string, ttl time.Duration) {
	t.Helper()
	if _, err := r.Do(t.Context(), node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value), TTL: ttl}); err != nil {
		t.Fatal(err)
	}
}

func want(t *testing.T, r door.Ring, key, value string) node.Result {
	t.Helper()
	got, err := r.Do(t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
	if err != nil || string(got.Value) != value {
		t.Errorf("%s has %q (%v), want %q", key, got.Value, err, value)
	}
	return got
}

// A write that was lost, or whose answer was, is repeated as what it is, so that it counts once.
func TestUnknownIsRepeated(t *testing.T) {
	for _, applied := range []bool{false, true} {
		t.Run(fmt.Sprintf("applied %v", applied), func(t *testing.T) {
			inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
				put(t, d.Ring, "n", "5", 0)
				lost, txnSupport := 0, 0
				d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
					if op.Kind == node.OpGet || lost == 2 {
						return next()
					}
					if lost++; applied {
						_, _ = next()
					}
					return node.Result{}, fmt.Errorf("%w: no answer", node.ErrUnknown)
				}
				_, err := k.Update(ctx, []byte("n"), func(old *node.Result) (*node.Op, error) {
					txnSupport++
					return plusOne(old)
				})
				if err != nil || txnSupport != 1 {
					t.Errorf("%v, the value was computed %d times, want once", err, txnSupport)
				}
				want(t, d.Ring, "n", "6")
				for i, w := range d.writes() {
					if w.Request != d.writes()[0].Request || w.Request == (node.RequestID{}) || w.Retry != (i > 0) {
						t.Errorf("attempt %d: request %v, retry %v", i+1, w.Request, w.Retry)
					}
				}
			})
		})
	}
}

// What an attempt may have done stays unknown, whatever the next ones end with: they speak of themselves.
func TestUnknownStaysUnknown(t *testing.T) {
	for _, later := range []error{node.ErrNoRoute, node.ErrMinority, node.ErrStoreFull, node.ErrSuperseded, fmt.Errorf("%w: %w", node.ErrUnknown, node.ErrForgotten)} {
		inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
			n := 0
			d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
				if op.Kind == node.OpGet {
					return next()
				}
				if n++; n == 1 {
					return node.Result{}, node.ErrUnknown
				}
				return node.Result{}, later
			}
			_, err := k.Update(ctx, []byte("n"), plusOne)
			if door.FailureOf(err) != door.Unknown {
				t.Errorf("then %v: %v", later, err)
			}
			if forgotten := errors.Is(later, node.ErrForgotten); forgotten != (n == 2) {
				t.Errorf("then %v: %d attempts", later, n)
			}
			time.Sleep(time.Minute) // of which the last must not begin after the answer
			if tried := len(d.writes()); tried != n {
				t.Errorf("%d attempts after the answer", tried-n)
			}
		})
	}
}

// What others write between read and write is not lost, and one conflict does not keep an update from succeeding.
func TestConflict(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		others := 0
		d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
			if op.Kind == node.OpPut && others < 3 {
				others++
				put(t, d.Ring, "n", strconv.Itoa(100*others), 0)
			}
			return next()
		}
		if _, err := k.Update(ctx, []byte("n"), plusOne); err != nil {
			t.Fatal(err)
		}
		want(t, d.Ring, "n", "301")
	})
}

// Who never succeeds learns that nothing was applied.
func TestBusy(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		d.disturb = func(op node.Op, next func() (node.Result, error)) (node.Result, error) {
			if op.Kind == node.OpPut {
				put(t, d.Ring, "n", "0", 0)
			}
			return next()
		}
		second := make(chan error)
		go func() { // waits for its turn all the time
			time.Sleep(time.Millisecond)
			_, err := k.Update(ctx, []byte("n"), plusOne)
			second <- err
		}()
		if _, err := k.Update(ctx, []byte("n"), plusOne); door.FailureOf(err) != door.Busy {
			t.Error(err)
		}
		if err := <-second; door.FailureOf(err) != door.Busy {
			t.Error(err)
		}
		want(t, d.Ring, "n", "0")
	})
}

// The updates of a key take turns, so that many workers do not keep each other from succeeding.
func TestTurns(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		d.disturb = func(_ node.Op, next func() (node.Result, error)) (node.Result, error) {
			time.Sleep(time.Millisecond)
			return next()
		}
		const workers = 50
		var tasks sync.WaitGroup
		for range workers {
			tasks.Go(func() {
				if _, err := k.Update(ctx, []byte("n"), plusOne); err != nil {
					t.Error(err)
				}
			})
		}
		tasks.Wait()
		if n := len(d.writes()); n != workers {
			t.Errorf("%d writes of %d workers", n, workers)
		}
		want(t, k, "n", strconv.Itoa(workers))
	})
}

// An update keeps the expiry unless it says otherwise, and reads by quorum.
func TestExpiry(t *testing.T) {
	for _, c := range []struct{ ttl, left time.Duration }{{0, time.Hour}, {node.Forever, 0}, {time.Minute, time.Minute}} {
		inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
			put(t, d.Ring, "n", "1", time.Hour)
			_, err := k.Update(ctx, []byte("n"), func(old *node.Result) (*node.Op, error) {
				op, err := plusOne(old)
				op.TTL = c.ttl
				return op, err
			})
			if err != nil {
				t.Fatal(err)
			}
			if got := want(t, d.Ring, "n", "2"); got.Left != c.left {
				t.Errorf("TTL %v: expires in %v, want %v", c.ttl, got.Left, c.left)
			}
			for _, op := range d.ops {
				if op.Level != node.LevelQuorum {
					t.Errorf("%v at level %v", op.Kind, op.Level)
				}
			}
		})
	}
}

// An update that finds nothing to do, or no sense in it, writes nothing.
func TestNoWrite(t *testing.T) {
	refused := errors.New("refused")
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		for _, c := range []struct {
			op  *node.Op
			err error
		}{{nil, nil}, {nil, refused}, {&node.Op{Kind: node.OpDelete}, nil}, {&node.Op{Kind: node.OpTouch, TTL: time.Hour}, nil}} {
			r, err := k.Update(ctx, []byte("none"), func(*node.Result) (*node.Op, error) { return c.op, c.err })
			if !errors.Is(err, c.err) || r.Found || len(d.writes()) != 0 {
				t.Errorf("%v: %v, found %v, writes %v", c.op, err, r.Found, d.writes())
			}
		}
	})
}

// A ring that changes is waited for; what will not get better within a command's time is told at once.
func TestPatience(t *testing.T) {
	for _, c := range []struct {
		err    error
		is     door.Failure
		waited bool
	}{
		{node.ErrNoRoute, door.Unavailable, true},
		{&node.SupersededError{Epoch: 1}, door.Unavailable, true},
		{node.ErrClockSkew, door.Unavailable, true},
		{node.ErrMinority, door.Minority, false},
		{node.ErrStoreFull, door.Full, false},
		{node.ErrConsistency, door.TooFew, false},
		{node.ErrKeysClosed, door.Closed, false},
		{node.ErrInvalid, door.Invalid, false},
		{&node.ConditionError{Conflict: node.WrongForm}, door.WrongForm, false},
	} {
		inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
			d.disturb = func(node.Op, func() (node.Result, error)) (node.Result, error) { return node.Result{}, c.err }
			_, err := k.Do(ctx, node.Op{Kind: node.OpAppend, Key: []byte("k")})
			if is := door.FailureOf(err); is != c.is || (ctx.Err() != nil) != c.waited {
				t.Errorf("%v: %v, waited until the end: %v", c.err, is, ctx.Err() != nil)
			}
		})
	}
}

// Values that are too large together for one reply are not all read.
func TestTooMuch(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		put(t, d.Ring, "large", strings.Repeat("x", 1<<20), 0)
		ops := make([]node.Op, 100)
		for i := range ops {
			ops[i] = node.Op{Kind: node.OpGet, Key: []byte("large"), Bare: i >= 50}
		}
		read := 0
		for i, a := range k.DoAll(ctx, ops) {
			if a.Index != i || a.Err != nil && (!errors.Is(a.Err, door.ErrTooMuch) || i < 32) {
				t.Fatalf("answer %d: %d, %v", i, a.Index, a.Err)
			}
			read += len(a.Result.Value)
		}
		if read < 32<<20 || read > 64<<20 {
			t.Errorf("%d bytes at a time", read)
		}
		for i, a := range k.DoAll(ctx, ops[50:]) {
			if a.Index != i || a.Err != nil {
				t.Errorf("without its value: answer %d: %d, %v", i, a.Index, a.Err)
			}
		}
	})
}

// What comes behind a command that took all the time is not sent, and so its outcome is certain.
func TestTooLate(t *testing.T) {
	inRing(t, func(t *testing.T, ctx context.Context, d *disturbed, k *door.Keys) {
		d.disturb = func(node.Op, func() (node.Result, error)) (node.Result, error) {
			<-ctx.Done()
			return node.Result{}, fmt.Errorf("%w: %w", node.ErrUnknown, ctx.Err())
		}
		add := node.Op{Kind: node.OpIncrement, Key: []byte("n"), Add: 1}
		answers := k.DoAll(ctx, []node.Op{add, add, add})
		for i, want := range []door.Failure{door.Unknown, door.Unavailable, door.Unavailable} {
			if got := door.FailureOf(answers[i].Err); got != want {
				t.Errorf("command %d: %v, want %v", i+1, got, want)
			}
		}
		if n := len(d.writes()); n != 1 {
			t.Errorf("%d were sent, want 1", n)
		}
	})
}
