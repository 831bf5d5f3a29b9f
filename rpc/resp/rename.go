package resp

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// errDestinationExists ends a RENAMENX whose destination exists.
var errDestinationExists = errors.New("the destination exists")

// errHalfRenamed is the reply to a rename that failed after it had written the destination, and could not undo that.
const errHalfRenamed redis.Error = "UNKNOWN the rename did not finish, and the destination may hold a copy of the source"

// undoShare is the fraction of a rename's time (one eighth) that is reserved for restoring the destination.
const undoShare = 8

// renaming is a RENAME or RENAMENX whose keys cannot change atomically. It writes the destination first, and then
// deletes the source if that has not changed, so a crash in between loses no data. If the source has changed, it copies
// the source again. If it cannot finish, for example because another client has renamed the source first, it restores
// the destination.
type renaming struct {
	door   *Door
	ifNone bool // RENAMENX

	destination []byte
	written     node.Version // of the latest copy; zero until there is one
	before      node.Result  // what the first copy replaced
	overtaken   bool         // another client wrote the destination between two copies
}

func renameAcrossTags(ctx context.Context, s *session, args [][]byte) {
	r := renaming{door: s.door, ifNone: bytes.EqualFold(args[0], []byte("renamenx"))}
	err := r.run(ctx, s, args)
	if err != nil && !errors.Is(err, node.ErrUnknown) && !r.undo(ctx) {
		err = errHalfRenamed
	}
	switch {
	case errors.Is(err, errDestinationExists):
		s.Bool(false)
	case err != nil:
		s.Fail(failureOf(err))
	case r.ifNone:
		s.Bool(true)
	default:
		s.OK()
	}
}

func (r *renaming) run(ctx context.Context, s *session, args [][]byte) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-time.Until(deadline)/undoShare))
		defer cancel()
	}
	for {
		source, err := s.copyValue(ctx, args, func(key []byte, put node.Op) error { return r.write(ctx, key, put) })
		if err != nil {
			return err
		}
		if !source.Found {
			return redis.ErrNoKey
		}
		key := append([]byte(s.prefix()), args[1]...)
		_, err = r.door.keys.Do(ctx, node.Op{Kind: node.OpDelete, Key: key, If: node.IfVersion, Version: source.Version})
		if door.FailureOf(err) != door.Refused {
			return err
		}
	}
}

// write stores a copy of the source, and remembers what it replaces.
func (r *renaming) write(ctx context.Context, key []byte, put node.Op) error {
	var replaced node.Result
	result, err := r.door.keys.Update(ctx, key, func(old *node.Result) (*node.Op, error) {
		if replaced = *old; r.ifNone && old.Found && old.Version != r.written {
			return nil, errDestinationExists
		}
		return &put, nil
	})
	if err != nil {
		return err
	}
	if r.written.IsZero() {
		r.destination, r.before = key, replaced
	} else if replaced.Version != r.written {
		r.overtaken = true
	}
	r.written = result.Version
	return nil
}

// undo restores the destination, and reports whether the rename has now changed nothing. It cannot restore a value that
// had pages or blocks, because overwriting the value has freed them.
func (r *renaming) undo(ctx context.Context) bool {
	if r.written.IsZero() {
		return true
	}
	b := &r.before
	if r.overtaken || b.Found && (b.Manifest || b.Form != node.Plain && collection.Large(b.Value)) {
		return false
	}
	op := node.Op{Kind: node.OpDelete}
	if b.Found {
		op = node.Op{Kind: node.OpPut, Value: b.Value, Form: b.Form, Flags: b.Flags, Expires: b.Expires}
		if b.Expires == 0 {
			op.TTL = node.Forever
		}
	}
	op.Key, op.If, op.Version = r.destination, node.IfVersion, r.written
	_, err := r.door.keys.Do(ctx, op)
	return err == nil
}
