package resp

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

var (
	// errDestinationExists ends a RENAMENX whose destination exists.
	errDestinationExists = errors.New("the destination exists")
	// errSourceChanged ends an attempt whose copy is out of date.
	errSourceChanged = errors.New("the source has changed")
)

const (
	errBusySource      redis.Error = "UNAVAILABLE the source kept changing, and nothing was applied; give both keys the same hash tag to rename a busy key"
	errHalfRenamed     redis.Error = "UNKNOWN the rename did not finish, and the destination may hold a copy of the source"
	errLostDestination redis.Error = "UNKNOWN the source was not renamed, but the large value at the destination was deleted"
)

const (
	// maxRenameAttempts limits how often a rename copies a source that keeps changing.
	maxRenameAttempts = 32
	// undoShare is the fraction of a rename's time (one eighth) that is reserved for restoring the destination.
	undoShare = 8
	// undoPause separates the attempts to restore a destination in the background. It exceeds the time for which a write
	// can still begin after its deadline.
	undoPause   = 2 * time.Second
	undoTimeout = 10 * time.Second
	// maxUndoTime is when a server gives up on keys that stay unavailable.
	maxUndoTime = 24 * time.Hour
)

// renaming is one attempt of a RENAME or RENAMENX whose keys cannot change atomically. It writes the destination first,
// and then deletes the source if that has not changed, so a crash in between loses no data. If it does not delete the
// source, it restores the destination, if necessary after the client has got its reply.
type renaming struct {
	keys   *door.Keys
	ifNone bool // RENAMENX

	copy    *node.Op     // the put of the destination, if it may have been applied
	written node.Version // of the copy; zero if the outcome of the put is unknown
	before  node.Result  // what the copy replaced
	removal *node.Op     // the delete of the source, while its outcome is unknown
	removed time.Time    // when that delete was first sent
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

// rename makes attempts until one finds that the source has not changed.
func (s *session) rename(ctx context.Context, args [][]byte, ifNone bool) error {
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
		r := &renaming{keys: s.door.keys, ifNone: ifNone}
		err := r.run(forward, s, args)
		if err == nil {
			return nil
		}
		if errors.Is(err, node.ErrUnknown) {
			r.undoLater(time.Now())
			return err
		}
		if failed := r.undo(ctx); failed != nil {
			r.undoLater(time.Now())
			return errHalfRenamed
		}
		lost = lost || r.copy != nil && !r.restorable()
		mayRetry := attempt < maxRenameAttempts && (lastStart.IsZero() || time.Now().Before(lastStart))
		switch changed := errors.Is(err, errSourceChanged); {
		case changed && mayRetry:
		case lost:
			return errLostDestination
		case changed:
			return errBusySource
		default:
			return err
		}
	}
}

func (r *renaming) run(ctx context.Context, s *session, args [][]byte) error {
	from := append([]byte(s.prefix()), args[1]...)
	source, err := s.copyValue(ctx, args, func(source *node.Result, key []byte, put node.Op) error {
		// This check spares the destination of a busy source most of the copies that would have to be undone.
		now, err := r.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: from, Bare: true})
		if err != nil {
			return err
		}
		if !now.Found || now.Version != source.Version {
			return errSourceChanged
		}
		return r.write(ctx, key, put)
	})
	if err != nil {
		return err
	}
	if !source.Found {
		return redis.ErrNoKey
	}
	removal := node.Op{Kind: node.OpDelete, Key: from, If: node.IfVersion, Version: source.Version}
	rand.Read(removal.Request[:]) // never fails
	r.removed = time.Now()
	_, err = r.keys.Do(ctx, removal)
	switch door.FailureOf(err) {
	case door.Refused:
		return errSourceChanged
	case door.Unknown:
		r.removal = &removal
	}
	return err
}

// write stores the copy of the source, and remembers what it replaces.
func (r *renaming) write(ctx context.Context, key []byte, put node.Op) error {
	result, err := r.keys.Update(ctx, key, func(old *node.Result) (*node.Op, error) {
		if r.before = *old; r.ifNone && old.Found {
			return nil, errDestinationExists
		}
		return &put, nil
	})
	if err == nil {
		r.written = result.Version
	}
	if err == nil || errors.Is(err, node.ErrUnknown) {
		put.Key, r.copy = key, &put
	}
	return err
}

// restorable reports whether the old value of the destination can be written again. Overwriting a value frees its pages
// or blocks.
func (r *renaming) restorable() bool {
	b := &r.before
	return !b.Found || !b.Manifest && (b.Form == node.Plain || !collection.Large(b.Value))
}

// undo removes the copy, and restores the old value of the destination if it can. It fails with [door.Refused] if
// another client has written the destination since.
func (r *renaming) undo(ctx context.Context) error {
	if r.copy == nil {
		return nil
	}
	op := node.Op{Kind: node.OpDelete}
	if b := &r.before; b.Found && r.restorable() {
		op = node.Op{Kind: node.OpPut, Value: b.Value, Form: b.Form, Flags: b.Flags, Expires: b.Expires, Shrinks: true}
		if b.Expires == 0 {
			op.TTL = node.Forever
		}
	}
	op.Key, op.If, op.Version = r.copy.Key, node.IfVersion, r.written
	_, err := r.keys.Do(ctx, op)
	return err
}

// undoLater settles a rename that has failed at a given time, in the background.
func (r *renaming) undoLater(failed time.Time) {
	if r.copy == nil || time.Since(failed) > maxUndoTime {
		return
	}
	time.AfterFunc(undoPause, func() {
		ctx, cancel := context.WithTimeout(door.Own(context.Background()), undoTimeout)
		defer cancel()
		err := r.settle(ctx)
		final := err == nil || door.FailureOf(err) == door.Refused || errors.Is(err, node.ErrForgotten) || errors.Is(err, rpc.ErrClosed)
		if !final {
			r.undoLater(failed)
		}
	})
}

// settle finds the outcome of an unknown write, and then undoes the rename unless the source was deleted.
func (r *renaming) settle(ctx context.Context) error {
	if r.removal != nil {
		r.removal.Retry, r.removal.Age = true, time.Since(r.removed)
		_, err := r.keys.Do(ctx, *r.removal)
		if errors.Is(err, node.ErrForgotten) { // then only a source that is unchanged shows the outcome
			again := *r.removal
			again.Request, again.Retry, again.Age = node.RequestID{}, false, 0
			_, err = r.keys.Do(ctx, again)
			return err
		}
		if door.FailureOf(err) != door.Refused {
			return err
		}
		r.removal = nil
	}
	if r.written.IsZero() {
		now, err := r.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: r.copy.Key})
		isCopy := now.Found && now.Version != r.before.Version && now.Form == r.copy.Form && bytes.Equal(now.Value, r.copy.Value)
		if err != nil || !isCopy {
			return err
		}
		r.written = now.Version
	}
	return r.undo(ctx)
}
