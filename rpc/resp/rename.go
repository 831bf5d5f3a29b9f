package resp

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/keylock"
)

// errDestinationExists ends a RENAMENX whose destination exists.
var errDestinationExists = errors.New("the destination exists")

const (
	errBusySource      redis.Error = "UNAVAILABLE the source kept changing, and nothing was applied; give both keys the same hash tag to rename a busy key"
	errHalfRenamed     redis.Error = "UNKNOWN the rename did not finish, and the destination may hold a copy of the source"
	errLostDestination redis.Error = "UNKNOWN the source was not renamed, but a copy of it has replaced the value at the destination"
)

const (
	// maxRenameAttempts limits the attempts of a rename whose keys are busy.
	maxRenameAttempts = 32
	// undoShare is the fraction of a rename's time (one eighth) that is reserved for restoring the destination.
	undoShare = 8
)

// renaming is one attempt of a RENAME or RENAMENX whose keys cannot change atomically. It writes the destination first,
// and then deletes the source if that has not changed, so a crash in between loses no data. If it certainly has not
// deleted the source, it restores the destination. It never does so after the reply, because the client may by then
// have seen the copy and deleted the source itself.
//
// Both writes normally come from the owner of the source, which keeps the source from changing; see renameowner.go. In
// a ring that cannot run programs, this server makes them.
//
// An undo writes back exactly what the copy replaced, and only if the copy is still the latest version. It therefore
// never removes another client's write, including the copy of a concurrent rename.
type renaming struct {
	keys    *door.Keys
	ifNone  bool // RENAMENX
	atOwner bool

	locks     *keylock.Table // see lockTags
	lastStart time.Time      // no attempt starts later; zero if there is no deadline

	from, to []byte
	version  node.Version // of the source, as it was copied

	written node.Version // of the copy; zero unless the copy is known to have been written
	before  node.Result  // what the copy replaced
	blind   bool         // the copy may have replaced a later value than before

	acks contract.FewestAcks // of all writes of the attempt
}

func renameAcrossTags(ctx context.Context, s *session, args [][]byte) {
	ifNone := bytes.EqualFold(args[0], []byte("renamenx"))
	switch err := s.rename(ctx, args, ifNone); {
	case errors.Is(err, errDestinationExists):
		s.Bool(false)
	case err != nil:
		s.Fail(failureOf(err))
	case ifNone:
		s.Bool(true)
	default:
		s.OK()
	}
}

// rename makes attempts until one is not disturbed by other clients.
func (s *session) rename(ctx context.Context, args [][]byte, ifNone bool) error {
	if err := cmp.Or(s.checkKey(args[1]), s.checkKey(args[2])); err != nil {
		return err
	}
	keys, from, to := s.door.keys, append([]byte(s.prefix()), args[1]...), append([]byte(s.prefix()), args[2]...)
	// The owner does not check permissions, whereas each operation of this server does.
	atOwner := s.door.atOwner() && keys.Changes(ctx, from) && keys.Changes(ctx, to)
	forward, lastStart := ctx, time.Time{}
	if deadline, ok := ctx.Deadline(); ok {
		left := time.Until(deadline)
		var cancel context.CancelFunc
		forward, cancel = context.WithDeadline(ctx, deadline.Add(-left/undoShare))
		defer cancel()
		lastStart = deadline.Add(-left / 2) // an attempt that runs into the deadline has an unknown outcome
	}
	lost := false
	for attempt := 1; ; attempt++ {
		r := &renaming{keys: keys, ifNone: ifNone, atOwner: atOwner, from: from, to: to, locks: &s.door.renames, lastStart: lastStart}
		var err error
		if atOwner {
			err = r.runAtOwner(ctx, forward, s.prefix(), attempt)
		} else {
			err = r.run(forward, s, args)
		}
		s.noteWrite(int(r.acks), from)
		s.noteWrite(int(r.acks), to)
		if err == nil || errors.Is(err, node.ErrUnknown) {
			return err
		}
		acks, failed := r.undo(ctx)
		if failed != nil {
			return errHalfRenamed
		}
		s.noteWrite(acks, to)
		lost = lost || !r.written.IsZero() && !r.restorable()
		mayRetry := attempt < maxRenameAttempts && (lastStart.IsZero() || time.Now().Before(lastStart))
		switch busy := errors.Is(err, errBusySource) || errors.Is(err, errBusyDestination); {
		case atOwner && errors.Is(err, errOldOwner):
			atOwner = false
		case busy && mayRetry:
		case lost:
			return errLostDestination
		default:
			return err
		}
	}
}

func (r *renaming) run(ctx context.Context, s *session, args [][]byte) error {
	source, err := s.copyValue(ctx, args, func(source *node.Result, key []byte, put node.Op, pages contract.FewestAcks) error {
		r.version = source.Version
		r.acks.Add(int(pages))
		return r.write(ctx, key, put)
	})
	if err != nil {
		return err
	}
	if !source.Found {
		return redis.ErrNoKey
	}
	op := node.Op{Kind: node.OpDelete, Key: r.from, If: node.IfVersion, Version: r.version}
	feed.Label(&op, feed.RenameFrom)
	deleted, err := r.keys.Do(ctx, op)
	if err == nil {
		r.acks.Add(deleted.Acks)
	}
	if door.FailureOf(err) == door.Refused {
		return errBusySource
	}
	return err
}

// checkSource fails with errBusySource unless the source still has the version that was copied.
func (r *renaming) checkSource(ctx context.Context) error {
	now, err := r.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: r.from, Bare: true})
	if err == nil && (!now.Found || now.Version != r.version) {
		return errBusySource
	}
	return err
}

// write stores the copy of the source, and remembers what it replaces.
func (r *renaming) write(ctx context.Context, key []byte, put node.Op) error {
	result, err := r.keys.Update(ctx, key, func(old *node.Result) (*node.Op, error) {
		// The source is checked after the destination was read, so that an outdated copy cannot replace the result of
		// a rename that has finished in the meantime.
		if err := r.checkSource(ctx); err != nil {
			return nil, err
		}
		if r.ifNone && old.Found {
			return nil, errDestinationExists
		}
		r.before = *old
		return &put, nil
	})
	if err == nil {
		r.written = result.Version
		r.acks.Add(result.Acks)
	}
	return err
}

// restorable reports whether the old value of the destination can be written again. Overwriting a value frees its pages
// or blocks.
func (r *renaming) restorable() bool {
	b := &r.before
	return !b.Found || !r.blind && !b.Manifest && (b.Form == node.Plain || !collection.Large(b.Value))
}

// undo restores the destination. It fails with [door.Refused] if another client has written the destination since.
// If the old value is not restorable, the copy stays: that value may have been the result of a concurrent rename of the
// same source, and the copy is then all that is left of the data.
func (r *renaming) undo(ctx context.Context) (acks int, err error) {
	if r.written.IsZero() || !r.restorable() {
		return 0, nil
	}
	op := node.Op{Kind: node.OpDelete}
	if b := &r.before; b.Found {
		op = node.Op{Kind: node.OpPut, Value: b.Value, Form: b.Form, Flags: b.Flags, Expires: b.Expires, Shrinks: true}
		if b.Expires == 0 {
			op.TTL = node.Forever
		}
	}
	op.Key, op.If, op.Version = r.to, node.IfVersion, r.written
	result, err := r.keys.Do(ctx, op)
	return result.Acks, err
}
