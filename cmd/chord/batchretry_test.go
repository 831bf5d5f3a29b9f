package main

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// slowRing lets the operations time out for which fails returns true.
type slowRing struct {
	client
	t     *testing.T
	fails func(op node.Op) bool

	closedUntil time.Time // some keys have no quorum before

	mu      sync.Mutex
	unknown map[string]node.RequestID // by key and value, the writes that have timed out
	stored  map[string]string
}

const slowTimeout = 5 * time.Second

func (r *slowRing) Do(_ context.Context, op node.Op) (node.Result, error) {
	if time.Now().Before(r.closedUntil) && op.Key[0] == '7' {
		return node.Result{}, &rpc.OpError{Write: true, Retryable: true, Err: node.ErrKeysClosed}
	}
	fails := r.fails(op)
	if fails {
		time.Sleep(slowTimeout)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	pair := fmt.Sprintf("%s=%s", op.Key, op.Value)
	if request, ok := r.unknown[pair]; ok && (op.Request != request || !op.Retry || op.Age < slowTimeout) {
		r.t.Errorf("%s could be applied twice: %+v", pair, op)
	}
	if fails {
		r.unknown[pair] = op.Request
		return node.Result{}, &rpc.OpError{Write: true, Outcome: rpc.OutcomeUnknown, Retryable: true, Err: context.DeadlineExceeded}
	}
	r.stored[string(op.Key)] = string(op.Value)
	return node.Result{}, nil
}

func TestBatchRetriesWhileTheRingMakesProgress(t *testing.T) {
	for name, test := range map[string]struct {
		keys, failed int
		within       time.Duration
		closedFor    time.Duration
		fails        func(key int, value string, elapsed time.Duration) bool
	}{
		"a ring that catches up": {1000, 0, 2 * time.Minute, 0, func(key int, _ string, elapsed time.Duration) bool {
			return elapsed < 8*time.Second+time.Duration(key)*50*time.Millisecond
		}},
		"a ring that has just formed": {1000, 0, 4 * time.Second, 2 * time.Second, func(int, string, time.Duration) bool { return false }},
		"a lost quorum":               {1000, 111, slowTimeout + time.Second, time.Hour, func(int, string, time.Duration) bool { return false }},
		"a lost quorum, small batch":  {10, 1, 20 * time.Millisecond, time.Hour, func(int, string, time.Duration) bool { return false }},
		"a few keys that hang":        {1000, 10, 11 * time.Second, 0, func(key int, _ string, _ time.Duration) bool { return key >= 990 }},
		"a ring that hangs":           {3, 4, 2 * slowTimeout, 0, func(int, string, time.Duration) bool { return true }},
		"a value that is replaced": {3, 1, slowTimeout, 0, func(_ int, value string, elapsed time.Duration) bool {
			return value == "first" && elapsed == 0
		}},
	} {
		raced.Bubble(t, func(t *testing.T) {
			began := time.Now()
			r := &slowRing{t: t, closedUntil: began.Add(test.closedFor), unknown: map[string]node.RequestID{}, stored: map[string]string{}}
			r.fails = func(op node.Op) bool {
				var key int
				_, _ = fmt.Sscan(string(op.Key), &key) // all keys are numbers
				return test.fails(key, string(op.Value), time.Since(began))
			}
			m := &batch{a: new(app), c: r}
			m.a.globals.timeout = slowTimeout
			for key := range test.keys {
				m.ops = append(m.ops, node.Op{Kind: node.OpPut, Key: fmt.Append(nil, key), Value: []byte("last")})
			}
			if test.keys == 3 {
				m.ops = append([]node.Op{{Kind: node.OpPut, Key: []byte("0"), Value: []byte("first")}}, m.ops...)
			}
			failed := 0
			for i, a := range m.doPage(t.Context()) {
				if got := r.stored[string(m.ops[i].Key)]; a.Err == nil && got != "last" {
					t.Errorf("%s: key %s has the value %q", name, m.ops[i].Key, got)
				}
				if a.Err != nil {
					failed++
				}
			}
			if took := time.Since(began); failed != test.failed || took > test.within {
				t.Errorf("%s: %d keys have failed after %v, want %d within %v", name, failed, took, test.failed, test.within)
			}
		})
	}
}
