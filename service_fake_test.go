package chord

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/node"
)

// The fake ring is slower than a real ring on disk in one region.
const (
	fakeLatency   = 5 * time.Millisecond  // of a message, and up to as much again
	fakeWriteTime = 10 * time.Millisecond // for which a write, even a refused one, occupies its key
	fakeTimeout   = 5 * time.Second
)

// fakeRing is a linearizable store in virtual time.
type fakeRing struct {
	mu      sync.Mutex
	rng     *rand.Rand
	clock   uint64
	records map[string]fakeRecord
	busy    map[string]time.Time
	writes  map[string]*broadcast
}

type fakeRecord struct {
	value   []byte
	version Version
	expires time.Time
}

func (r *fakeRing) random(d time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Duration(r.rng.Int64N(int64(d)))
}

func (r *fakeRing) written(key string) *broadcast {
	if r.writes[key] == nil {
		r.writes[key] = new(broadcast)
	}
	return r.writes[key]
}

// queue returns how long a write has to wait for its key.
func (r *fakeRing) queue(key string) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	wait := max(0, time.Until(r.busy[key])) + fakeWriteTime
	r.busy[key] = time.Now().Add(wait)
	return wait
}

func (r *fakeRing) live(key []byte) fakeRecord {
	if rec := r.records[string(key)]; rec.expires.IsZero() || time.Now().Before(rec.expires) {
		return rec
	}
	return fakeRecord{}
}

// apply executes operations atomically, and returns the record of the last one.
func (r *fakeRing) apply(ops ...Op) (rec fakeRecord, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range ops {
		if o.op.If != node.Always && r.live(o.op.Key).version != o.op.Version {
			return rec, ErrConflict
		}
	}
	for _, o := range ops {
		rec = r.live(o.op.Key)
		if rec.version.IsZero() && (o.op.Kind == node.OpGet || o.op.Kind == node.OpTouch) {
			return rec, ErrNotFound
		}
		if o.op.Kind == node.OpGet {
			continue
		}
		r.clock++
		rec.version = Version{Time: r.clock}
		if o.op.TTL > 0 {
			rec.expires = time.Now().Add(o.op.TTL)
		}
		switch o.op.Kind {
		case node.OpPut:
			rec.value = o.op.Value
		case node.OpDelete:
			rec = fakeRecord{}
		}
		r.records[string(o.op.Key)] = rec
		r.written(string(o.op.Key)).notify()
	}
	return rec, nil
}

// fakeClient is one program's connection to a fakeRing.
type fakeClient struct {
	ring      *fakeRing
	cut       atomic.Bool // nothing reaches the ring
	deafWatch atomic.Bool // watches report nothing
	// intercept, if set, sees each request first. If it returns an error, the request fails with that error.
	intercept atomic.Pointer[func(ops []Op) error]
}

func (c *fakeClient) call(ctx context.Context, ops ...Op) ([]byte, error) {
	last := ops[len(ops)-1]
	if !sleep(ctx, fakeLatency+c.ring.random(fakeLatency)) {
		return nil, ctx.Err()
	}
	if c.cut.Load() {
		sleep(ctx, fakeTimeout)
		return nil, fmt.Errorf("%w: cut off", ErrUnavailable)
	}
	if intercept := c.intercept.Load(); intercept != nil {
		if err := (*intercept)(ops); err != nil {
			return nil, err
		}
	}
	if last.op.Kind != node.OpGet {
		time.Sleep(c.ring.queue(string(ops[0].op.Key)))
	}
	rec, err := c.ring.apply(ops...)
	if !sleep(ctx, fakeLatency) {
		return nil, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
	if last.version != nil {
		*last.version = rec.version
	}
	return rec.value, err
}

func (c *fakeClient) Get(ctx context.Context, key string, options ...Option) ([]byte, error) {
	return c.call(ctx, Get(key, options...))
}

func (c *fakeClient) Put(ctx context.Context, key string, value []byte, options ...Option) error {
	return c.Txn(ctx, Put(key, value, options...))
}

func (c *fakeClient) Touch(ctx context.Context, key string, ttl time.Duration, options ...Option) error {
	return c.Txn(ctx, Touch(key, ttl, options...))
}

func (c *fakeClient) Delete(ctx context.Context, key string, options ...Option) error {
	return c.Txn(ctx, Delete(key, options...))
}

func (c *fakeClient) Txn(ctx context.Context, ops ...Op) error {
	_, err := c.call(ctx, ops...)
	return err
}

// Watch yields empty entries, because a service uses them only as a signal.
func (c *fakeClient) Watch(ctx context.Context, key string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		for ctx.Err() == nil {
			c.ring.mu.Lock()
			written := c.ring.written(key).next()
			c.ring.mu.Unlock()
			sleep(ctx, fakeLatency)
			if !c.cut.Load() && !c.deafWatch.Load() && !yield(Entry{}, nil) {
				return
			}
			select {
			case <-written:
			case <-ctx.Done():
			}
		}
	}
}
