package main

import (
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// A large ring that has just formed fails some operations although all its servers are ready. An owner may not know yet
// that its replicas have started, and servers that are short of CPU need longer than the timeout of one operation. A batch
// therefore retries its failed keys in rounds, for as long as the ring makes progress.

// maxStall limits how long rounds continue without any success.
const maxStall = time.Minute

// keyAttempts is the latest operation on a key, and what is known of its attempts.
type keyAttempts struct {
	retry.Attempts
	op    node.Op // with its request ID
	began time.Time
	final bool
}

// doPage executes the operations of a page. It retries only the last operation on each key, so that the last value wins.
//
// It gives up when the rounds without success have taken half as long as those before. A healthy ring with some
// unavailable keys thus reports them at once, and a slow ring gets more time. A large batch waits for at least --timeout,
// but only until a key has failed, so that a long input does not wait on every page.
func (m *batch) doPage(ctx context.Context) []node.Answer {
	keys, last := map[string]*keyAttempts{}, map[string]int{}
	for i, op := range m.ops {
		keys[string(op.Key)], last[string(op.Key)] = new(keyAttempts), i
	}
	began := time.Now()
	answers := rpc.DoAll(ctx, func(ctx context.Context, op node.Op) (node.Result, error) {
		k := keys[string(op.Key)] // DoAll runs the operations on one key in turn
		*k = keyAttempts{op: op, began: time.Now()}
		return k.do(ctx, m.c)
	}, m.ops)

	var progressed time.Time
	var minStall time.Duration
	if len(m.ops) > maxBatchGets && m.failed == 0 {
		progressed, minStall = time.Now(), m.a.globals.timeout
	}
	for round, latest := 0, answers; ; round++ {
		var failed []node.Op
		now := time.Now()
		for _, a := range latest {
			op := m.ops[a.Index]
			if a.Err == nil {
				progressed = now
			}
			if last[string(op.Key)] == a.Index && m.mayRetry(a.Err) && !keys[string(op.Key)].final {
				failed = append(failed, op)
			}
		}
		stalled := now.Sub(progressed) > max(min(progressed.Sub(began)/2, maxStall), minStall)
		if len(failed) == 0 || stalled {
			return answers
		}
		select {
		case <-time.After(retryWait(round)):
		case <-ctx.Done():
			return answers
		}
		latest = rpc.DoAll(ctx, func(ctx context.Context, op node.Op) (node.Result, error) {
			k := keys[string(op.Key)]
			k.Prepare(&k.op, node.Elapsed(k.began, time.Now()), newRequestID)
			return k.do(ctx, m.c)
		}, failed)
		for i := range latest {
			latest[i].Index = last[string(failed[i].Key)]
			answers[latest[i].Index] = latest[i]
		}
	}
}

// do makes one attempt. Its error covers the earlier attempts too.
func (k *keyAttempts) do(ctx context.Context, c client) (node.Result, error) {
	r, err := c.Do(ctx, k.op)
	if err == nil {
		return r, nil
	}
	k.final = k.Fail(&k.op, err)
	if k.Unknown() && !errors.Is(err, node.ErrUnknown) {
		err = withOutcome(k.Err())
	}
	return r, err
}

// mayRetry reports whether another round may cure an error. A key that has had its --wait gets no second one.
func (m *batch) mayRetry(err error) bool {
	var failed *rpc.OpError
	waited := m.a.globals.wait > 0 && errors.Is(err, node.ErrKeysClosed)
	return errors.As(err, &failed) && failed.Retryable && !waited
}
