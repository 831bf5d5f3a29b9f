package resp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// acrossTags returns the fallback for a multi-key command whose keys have no common hash tag, or nil if such a command
// is refused. A fallback is not atomic.
func acrossTags(cmd *redis.Command) serveFunc {
	switch {
	case cmd.Name == "rename", cmd.Name == "renamenx":
		return renameAcrossTags
	case cmd.Name == "copy":
		return copyAcrossTags
	case cmd.Stores():
		return storeAcrossTags
	}
	return nil
}

// copyAcrossTags runs COPY.
func copyAcrossTags(ctx context.Context, s *session, args [][]byte) {
	replace, err := redis.ParseCopy(args)
	if err != nil {
		s.Fail(err)
		return
	}
	source, err := s.copyValue(ctx, args, func(_ *node.Result, key []byte, put node.Op, pages contract.FewestAcks) error {
		if put.Key = key; !replace {
			put.If = node.IfAbsent
		}
		r, err := s.door.keys.Do(ctx, put)
		if err == nil {
			r.Acks = pages.With(r.Acks)
			s.noteResult(&r, key)
		}
		return err
	})
	if err != nil && door.FailureOf(err) != door.Refused {
		s.Fail(failureOf(err))
		return
	}
	s.Bool(source.Found && err == nil)
}

// storeCopy writes the key of a copy whose pages, if any, have been written.
type storeCopy func(source *node.Result, key []byte, put node.Op, pages contract.FewestAcks) error

// copyValue reads the source of COPY or RENAME and, if it exists, calls store with the source, the destination and
// a put of the same value. It returns the source as it was read.
func (s *session) copyValue(ctx context.Context, args [][]byte, store storeCopy) (found node.Result, err error) {
	for _, key := range args[1:3] {
		if err := s.checkKey(key); err != nil {
			return found, err
		}
	}
	from, key := append([]byte(s.prefix()), args[1]...), append([]byte(s.prefix()), args[2]...)
	err = s.door.readAll(ctx, []node.Op{{Kind: node.OpGet, Key: from}}, func(values []*redis.Value) error {
		found = *values[0].Stored()
		if !found.Found {
			return nil
		}
		return s.door.copyTo(ctx, values[0], key, !bytes.EqualFold(args[0], []byte("copy")), store)
	})
	return found, err
}

// copyTo writes the pages of a copy of v, and passes the put of key to store. A full store admits the copy if moves is
// set, which says that the source will be deleted.
func (d *Door) copyTo(ctx context.Context, v *redis.Value, key []byte, moves bool, store storeCopy) error {
	if v.Stored().Manifest {
		return redis.ErrChunked
	}
	backing := d.backing(ctx, key)
	backing.Memory = v.Memory() // the copy is released together with the source
	var pages contract.FewestAcks
	countPages(&backing, &pages)
	to := redis.NewValue(backing, new(node.Result), 0)
	to.CopyFrom(v)
	if v.Err() != nil {
		return v.Err()
	}
	event := feed.CopyTo
	if moves {
		event = feed.RenameTo
		to.Exempt()
	}
	put, err := to.Write()
	if err == nil {
		feed.Label(put, event)
		err = store(v.Stored(), key, *put, pages)
	}
	if err == nil {
		d.commit(ctx, to)
	} else if !errors.Is(err, node.ErrUnknown) {
		d.discard(ctx, to)
	}
	return err
}

// storeAcrossTags runs SUNIONSTORE and its relatives. It reads the sources first and then updates the destination. If
// the destination is also a source, it is read as part of that update, so concurrent writes to it are not lost.
func storeAcrossTags(ctx context.Context, s *session, args [][]byte) {
	keys, do, err := s.door.commands.find(args[0]).ParseTxn(args)
	if err != nil {
		s.Fail(err)
		return
	}
	isDestination := func(key []byte) bool { return bytes.Equal(key, keys[0]) }
	gets, err := s.gets(slices.DeleteFunc(slices.Clone(keys), isDestination))
	if err = cmp.Or(err, s.checkKey(keys[0])); err != nil {
		s.Fail(err)
		return
	}
	err = s.door.readAll(ctx, gets, func(sources []*redis.Value) error {
		for _, v := range sources {
			if err := v.Preload(); err != nil { // now, because the update of the destination may be retried
				return err
			}
		}
		store := func(destination *redis.Value, w *redis.Reply) {
			values, rest := make([]*redis.Value, len(keys)), sources
			for i, key := range keys {
				if values[i] = destination; !isDestination(key) {
					values[i], rest = rest[0], rest[1:]
				}
			}
			do(values, w)
		}
		return s.updateHere(ctx, append([]byte(s.prefix()), keys[0]...), store)
	})
	if err != nil {
		s.Fail(failureOf(err))
	}
}

// updateHere applies a change to a key by compare-and-set, and writes its reply unless it returns an error. The change
// cannot travel to the key's owner, because it refers to values that this server has read.
func (s *session) updateHere(ctx context.Context, key []byte, change redis.Change) error {
	d, v, w := s.door, new(redis.Value), redis.Reply{RESP3: s.RESP3}
	var pages contract.FewestAcks
	r, err := d.keys.Update(ctx, key, func(old *node.Result) (*node.Op, error) {
		d.discard(ctx, v) // in case an earlier attempt wrote pages
		backing := d.backing(ctx, key)
		backing.Events = new(feed.Events)
		countPages(&backing, &pages)
		v.Load(backing, old, time.Now().UnixMilli())
		w.Truncate(0)
		change(v, &w)
		op, err := v.Write()
		if events := backing.Events.List; op != nil && len(events) > 0 {
			feed.Label(op, events[0].Event)
		}
		return op, err
	})
	if err == nil {
		d.commit(ctx, v)
		s.noteWrite(pages.With(r.Acks), key)
		s.Append(w.Out)
	} else if !errors.Is(err, node.ErrUnknown) {
		d.discard(ctx, v)
	}
	return err
}
