package resp

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/chordkv/chord/internal/feed"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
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

	copy    *sentWrite   // the put of the destination, if it may have been applied
	written node.Version // of the copy; zero if the outcome of the put is unknown
	before  node.Result  // what the copy replaced
	blind   bool         // the copy may have replaced a later value than before
	removal *sentWrite   // the delete of the source, if its outcome is unknown
}

// sentWrite identifies a write, so that its outcome can be requested later.
type sentWrite struct {
	kind    node.Kind
	key     []byte
	request node.RequestID
	sent    time.Time
}

func newSentWrite(kind node.Kind, key []byte) *sentWrite {
	w := &sentWrite{kind: kind, key: key, sent: time.Now()}
	rand.Read(w.request[:]) // never fails
	return w
}

// outcome returns the result of the write, or fails with [door.Refused] if the write was not applied. It retries the
// request with a condition that cannot hold, because no write may begin after its command has timed out.
func (w *sentWrite) outcome(ctx context.Context, keys *door.Keys) (node.Result, error) {
	return keys.Do(ctx, node.Op{
		Kind: w.kind, Key: w.key, If: node.IfVersion, Version: node.Version{Time: 1}, Shrinks: w.kind == node.OpPut,
		Request: w.request, Retry: true, Age: node.Elapsed(w.sent, time.Now()),
	})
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
	source, err := s.copyValue(ctx, args, func(source *node.Result, key []byte, put node.Op) error {
		r.version = source.Version
		return r.write(ctx, key, put)
	})
	if err != nil {
		return err
	}
	if !source.Found {
		return redis.ErrNoKey
	}
	removal := newSentWrite(node.OpDelete, r.from)
	op := node.Op{Kind: node.OpDelete, Key: r.from, If: node.IfVersion, Version: r.version, Request: removal.request}
	feed.Label(&op, feed.RenameFrom)
	_, err = r.keys.Do(ctx, op)
	switch door.FailureOf(err) {
	case door.Refused:
		return errBusySource
	case door.Unknown:
		r.removal = removal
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
	var last *sentWrite
	result, err := r.keys.Update(ctx, key, func(old *node.Result) (*node.Op, error) {
		// The source is checked after the destination was read, so that an outdated copy cannot replace the result of
		// a rename that has finished in the meantime.
		if err := r.checkSource(ctx); err != nil {
			return nil, err
		}
		if r.ifNone && old.Found {
			return nil, errDestinationExists
		}
		r.before, last = *old, newSentWrite(node.OpPut, key)
		put.Request = last.request
		return &put, nil
	})
	if err == nil {
		r.written = result.Version
	}
	if err == nil || errors.Is(err, node.ErrUnknown) {
		r.copy = last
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
func (r *renaming) undo(ctx context.Context) error {
	if r.copy == nil || !r.restorable() {
		return nil
	}
	op := node.Op{Kind: node.OpDelete}
	if b := &r.before; b.Found {
		op = node.Op{Kind: node.OpPut, Value: b.Value, Form: b.Form, Flags: b.Flags, Expires: b.Expires, Shrinks: true}
		if b.Expires == 0 {
			op.TTL = node.Forever
		}
	}
	op.Key, op.If, op.Version = r.copy.key, node.IfVersion, r.written
	_, err := r.keys.Do(ctx, op)
	return err
}

// undoLater settles a rename that has failed at a given time, in the background.
func (r *renaming) undoLater(failed time.Time) {
	if r.copy == nil || !r.restorable() || time.Since(failed) > maxUndoTime {
		return
	}
	time.AfterFunc(undoPause, func() {
		ctx, cancel := context.WithTimeout(door.Own(context.Background()), undoTimeout)
		defer cancel()
		err := r.settle(ctx)
		final := err == nil || door.FailureOf(err) == door.Refused || errors.Is(err, errBusySource) ||
			errors.Is(err, node.ErrForgotten) || errors.Is(err, rpc.ErrClosed)
		if !final {
			r.undoLater(failed)
		}
	})
}

// settle undoes a rename whose client has got its reply. It never deletes the source, and it leaves the copy if the
// source has changed, because the client may have seen the copy and deleted the source itself.
func (r *renaming) settle(ctx context.Context) error {
	if r.removal != nil {
		_, err := r.removal.outcome(ctx, r.keys)
		mayHaveFailed := door.FailureOf(err) == door.Refused || errors.Is(err, node.ErrForgotten)
		if !mayHaveFailed {
			return err
		}
		r.removal = nil
	}
	if r.written.IsZero() {
		result, err := r.copy.outcome(ctx, r.keys)
		if err != nil {
			return err
		}
		r.written = result.Version
	}
	if r.atOwner { // a get could miss a delete that is still in flight
		if err := awaitTurn(ctx, r.keys, r.from); err != nil {
			return err
		}
	}
	if err := r.checkSource(ctx); err != nil {
		return err
	}
	return r.undo(ctx)
}
