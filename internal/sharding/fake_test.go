package sharding

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/clienterr"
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
	version node.Version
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
func (r *fakeRing) apply(ops ...node.Op) (rec fakeRecord, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, o := range ops {
		if o.If != node.Always && r.live(o.Key).version != o.Version {
			return rec, node.ErrCondition
		}
	}
	for _, o := range ops {
		rec = r.live(o.Key)
		if rec.version.IsZero() && (o.Kind == node.OpGet || o.Kind == node.OpTouch) {
			return rec, clienterr.ErrNotFound
		}
		if o.Kind == node.OpGet {
			continue
		}
		r.clock++
		rec.version = node.Version{Time: r.clock}
		if o.TTL > 0 {
			rec.expires = time.Now().Add(o.TTL)
		}
		switch o.Kind {
		case node.OpPut:
			rec.value = o.Value
		case node.OpDelete:
			rec = fakeRecord{}
		}
		r.records[string(o.Key)] = rec
		r.written(string(o.Key)).notify()
	}
	return rec, nil
}

// fakeClient is one program's connection to a fakeRing.
type fakeClient struct {
	ring      *fakeRing
	cut       atomic.Bool // nothing reaches the ring
	deafWatch atomic.Bool // watches report nothing
	// intercept, if set, sees each request first. If it returns an error, the request fails with that error.
	intercept atomic.Pointer[func(ops []node.Op) error]
}

func (c *fakeClient) call(ctx context.Context, ops ...node.Op) (rec fakeRecord, err error) {
	last := ops[len(ops)-1]
	if !pace.Pause(ctx, fakeLatency+c.ring.random(fakeLatency), nil) {
		return rec, ctx.Err()
	}
	if c.cut.Load() {
		pace.Pause(ctx, fakeTimeout, nil)
		return rec, fmt.Errorf("%w: cut off", clienterr.ErrUnavailable)
	}
	if intercept := c.intercept.Load(); intercept != nil {
		if err := (*intercept)(ops); err != nil {
			return rec, err
		}
	}
	if last.Kind != node.OpGet {
		time.Sleep(c.ring.queue(string(ops[0].Key)))
	}
	rec, err = c.ring.apply(ops...)
	if !pace.Pause(ctx, fakeLatency, nil) {
		return fakeRecord{}, fmt.Errorf("%w: %w", node.ErrUnknown, ctx.Err())
	}
	return rec, err
}

func (c *fakeClient) Do(ctx context.Context, op node.Op) ([]byte, node.Version, error) {
	rec, err := c.call(ctx, op)
	return rec.value, rec.version, err
}

func (c *fakeClient) DoOffline(ctx context.Context, op node.Op) ([]byte, node.Version, error) {
	return c.Do(ctx, op)
}

func (c *fakeClient) Txn(ctx context.Context, ops ...node.Op) error {
	_, err := c.call(ctx, ops...)
	return err
}

func (c *fakeClient) Watch(ctx context.Context, key string, changed func()) {
	for ctx.Err() == nil {
		c.ring.mu.Lock()
		written := c.ring.written(key).next()
		c.ring.mu.Unlock()
		pace.Pause(ctx, fakeLatency, nil)
		if !c.cut.Load() && !c.deafWatch.Load() {
			changed()
		}
		select {
		case <-written:
		case <-ctx.Done():
		}
	}
}
