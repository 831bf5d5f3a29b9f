package resp

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// backing returns what a value needs to read and write the pages of the collection at key.
func (d *Door) backing(ctx context.Context, key []byte) redis.Backing {
	memory := quota.From(ctx)
	ring := func(ops []node.Op) []node.Answer {
		answers := d.keys.DoAll(door.Own(ctx), ops) // charges the bytes of the pages
		for i := range answers {
			if a := &answers[i]; a.Err == nil && ops[i].Kind == node.OpGet {
				a.Err = memory.Take(redis.ItemBytes * collection.ItemsIn(a.Result.Value))
			}
		}
		return answers
	}
	return redis.Backing{Key: key, Ring: ring, Sizes: d.collections, Memory: memory}
}

// readBudget limits the pages that are read for values which are in memory at the same time. Each collection has its
// own limit, but a command can name any number of collections.
type readBudget struct{ used int }

// backing is like Door.backing, but charges page reads to the budget, which is twice the limit for one collection.
func (b *readBudget) backing(ctx context.Context, d *Door, key []byte) redis.Backing {
	backing := d.backing(ctx, key)
	ring := backing.Ring
	backing.Ring = func(ops []node.Op) []node.Answer {
		if b.used > 2*d.collections.Read && ops[0].Reads() {
			return slices.Repeat([]node.Answer{{Err: collection.ErrTooMuch}}, len(ops))
		}
		answers := ring(ops)
		for i := range answers {
			b.used += len(answers[i].Result.Value)
		}
		return answers
	}
	return backing
}

// discard deletes the pages that were written for a change that will not take effect. It has one second of its own,
// because the command's deadline may be the reason for the failure.
func (d *Door) discard(ctx context.Context, v *redis.Value) {
	if v.HasCollection() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		v.Discard(d.backing(ctx, v.Key()).Ring)
	}
}

const (
	maxCleanups    = 16 // that run at the same time
	cleanupTimeout = 30 * time.Second
)

// commit frees the pages that a successful change has made obsolete. Most of that happens in the background.
func (d *Door) commit(ctx context.Context, v *redis.Value) {
	if !v.HasCollection() {
		return
	}
	if cleanup := v.Commit(d.backing(ctx, nil).Ring); cleanup != nil {
		d.cleanUp(cleanup)
	}
}

// cleanUp frees obsolete pages in the background.
func (d *Door) cleanUp(cleanup *collection.Cleanup) {
	time.AfterFunc(cleanup.Delay, func() {
		ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
		defer cancel()
		select {
		case d.cleanups <- struct{}{}:
			cleanup.Run(d.backing(ctx, nil).Ring)
			<-d.cleanups
		case <-ctx.Done(): // the owner of the pages finds them in its next sweep
		}
	})
}

// gets returns the operations that read keys of the selected database.
func (s *session) gets(keys [][]byte) ([]node.Op, error) {
	ops := make([]node.Op, len(keys))
	for i, key := range keys {
		if len(key) == 0 { // see Door.getAll
			continue
		}
		if err := s.checkKey(key); err != nil {
			return nil, err
		}
		ops[i] = node.Op{Kind: node.OpGet, Key: append([]byte(s.prefix()), key...), Level: s.readLevel(), Peek: s.noTouch}
	}
	return ops, nil
}

// readAll reads several keys and passes their values to do. It starts again if a collection changes before do has read
// all the pages that it needs, or after waiting for memory.
func (d *Door) readAll(ctx context.Context, gets []node.Op, do func(values []*redis.Value) error) error {
	return quota.Do(ctx, func(ctx context.Context) error { return d.tryReadAll(ctx, gets, do) })
}

// tryReadAll is readAll, except that it does not wait for memory.
func (d *Door) tryReadAll(ctx context.Context, gets []node.Op, do func(values []*redis.Value) error) error {
	var stale door.Staleness
	for {
		quota.From(ctx).Release() // the values of the previous round
		values, old, now := make([]*redis.Value, len(gets)), make([]node.Result, len(gets)), time.Now().UnixMilli()
		var budget readBudget
		for i, a := range d.getAll(ctx, gets) {
			if a.Err != nil {
				return a.Err
			}
			old[i], gets[i].Level = a.Result, node.LevelQuorum // a stale replica could be stale again
			values[i] = redis.NewValue(budget.backing(ctx, d, gets[i].Key), &old[i], now)
		}
		err := do(values)
		for _, v := range values {
			err = cmp.Or(v.Err(), err)
		}
		if err = stale.Check(err, old...); !errors.Is(err, collection.ErrStale) || ctx.Err() != nil {
			return err
		}
	}
}

// serveQuery runs a read-only command that combines several keys, such as ZUNION, if it cannot run at one owner.
func serveQuery(ctx context.Context, s *session, args [][]byte) {
	keys, query, err := s.door.commands.find(args[0]).ParseQuery(args)
	var gets []node.Op
	if err == nil {
		gets, err = s.gets(keys)
	}
	from := len(s.Out)
	if err == nil {
		err = s.door.readAll(ctx, gets, func(values []*redis.Value) error {
			s.Truncate(from)
			err := query(values, &s.Reply)
			return cmp.Or(err, s.Err())
		})
	}
	if err != nil {
		s.Truncate(from)
		s.Fail(failureOf(err))
	}
}
