package resp

import (
	"bytes"
	"context"
	cryptorand "crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
	rpcclient "github.com/chordkv/chord/rpc/internal/client"
)

// A rename across tags runs as a program at the owner of its source. The program writes the destination and then
// deletes the source. All other writes of the source wait in the owner's queue meanwhile, so the copy cannot become
// outdated. The source keeps its name until the copy has committed, so a crash loses nothing.
//
// An owner may discard a program and run it again, and this program has an effect outside its tag. The sender therefore
// chooses the request ID of the copy. At most one run writes the copy, only that run deletes the source, and after a
// failure the sender can find out whether there is a copy to undo.

// renamePrefix starts such a program, and its reply if it has failed. Earlier releases reject the program as malformed.
const renamePrefix = "\xferename"

// copyAcksPrefix and one byte, the acknowledgments of the copy, precede the reply of a rename that has asked for them.
const copyAcksPrefix = "\xfeacks"

const (
	// exactAttempts is the number of attempts that replace only the version of the destination that they have read.
	// Later attempts replace any version, so that they succeed on a busy destination, but they cannot be undone.
	exactAttempts = 2
	// minPatience is the least renameRequest.Patience.
	minPatience = 10 * time.Millisecond
)

const errBusyDestination redis.Error = "UNAVAILABLE the destination stayed busy, and nothing was applied"

// renameRequest is the program of a rename. The sender has checked the client's permissions.
type renameRequest struct {
	Prefix, From, To []byte       // the keys include the prefix of their database
	Seen             node.Version // of the source; an owner that has an older version has been deposed

	Request node.RequestID // of the put of the destination
	If      node.Condition // never node.Always, because only a conditional write stays refused; see copyOutcome
	Version node.Version

	Timeout  time.Duration
	Patience time.Duration // how long the owner waits for the queue of the destination

	ReportAcks bool // earlier releases ignore it as owners, and could not read such a reply as senders
}

// lockTags waits until this server has no other attempt in flight between the two tags, in either direction. If all
// attempts waited in the owners' queues instead, each one that gave up on a cycle would pass its tag to another, which
// would close the cycle again. The caller must not wait for memory while it holds the lock.
func (r *renaming) lockTags(ctx context.Context) (unlock func(), err error) {
	if !r.lastStart.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, r.lastStart)
		defer cancel()
	}
	a, b := string(ring.Tag(r.from)), string(ring.Tag(r.to))
	return r.locks.Lock(ctx, min(a, b)+"}"+max(a, b))
}

// runAtOwner makes an attempt at the owner of the source. forward ends before ctx, which leaves time to resolve a
// failure. The error is errOldOwner if that owner cannot run the program.
func (r *renaming) runAtOwner(ctx, forward context.Context, prefix string, attempt int) error {
	q, err := r.prepare(forward, prefix, attempt)
	if err != nil {
		return err
	}
	quota.From(forward).Yield()
	unlock, err := r.lockTags(forward)
	if err != nil {
		return errBusyDestination
	}
	defer unlock()
	if deadline, ok := forward.Deadline(); ok {
		left := time.Until(deadline)
		q.Timeout = left - left/undoShare
	}
	cryptorand.Read(q.Request[:]) // never fails
	sent := time.Now()
	deleteAcks, copyAcks, err := q.send(forward, r.keys)
	if err == nil {
		if copyAcks == 0 {
			copyAcks = q.askCopyAcks(ctx, r.keys, sent)
		}
		r.acks.Add(deleteAcks)
		r.acks.Add(copyAcks)
		return nil
	}
	result, failed := q.copyOutcome(ctx, r.keys, sent)
	switch is := door.FailureOf(failed); {
	case failed == nil:
		r.written = result.Version
		r.acks.Add(result.Acks)
	case is != door.Refused && (is != door.Full || !copyRejected(err)): // a full store does not look for the copy
		return fmt.Errorf("%w: %w", node.ErrUnknown, failed)
	case errors.Is(err, node.ErrUnknown): // there will never be a copy, so the source will not be deleted either
		return failures[door.Unavailable]
	case errors.Is(err, node.ErrInvalid), errors.Is(err, program.ErrMalformed):
		return errOldOwner
	case errors.Is(err, errBusyDestination):
		_ = rpcclient.Pause(forward, rand.N(q.Patience*time.Duration(attempt))) // the caller checks the time
	}
	return err
}

// copyOutcome returns the result of the put of the destination, or fails with [door.Refused] if that put was not
// applied. It retries the request with a condition that cannot hold, so it writes nothing itself.
func (q *renameRequest) copyOutcome(ctx context.Context, keys *door.Keys, sent time.Time) (node.Result, error) {
	return keys.Do(ctx, node.Op{
		Kind: node.OpPut, Key: q.To, If: node.IfVersion, Version: node.Version{Time: 1}, Shrinks: true,
		Request: q.Request, Retry: true, Age: node.Elapsed(sent, time.Now()),
	})
}

// askCopyAcks returns the acknowledgments of a copy that an owner of an earlier release has written. If the destination
// does not respond, only its owner is known to have stored the copy.
func (q *renameRequest) askCopyAcks(ctx context.Context, keys *door.Keys, sent time.Time) int {
	result, err := q.copyOutcome(ctx, keys, sent)
	if err != nil {
		return 1
	}
	return result.Acks
}

// copyRejected reports whether an error from send means that there was no space for the copy. node.ErrStoreFull does
// not qualify, because it can come from the delete of the source, which follows the copy.
func copyRejected(err error) bool {
	var reply redis.Error
	return errors.As(err, &reply) && strings.HasPrefix(string(reply), "OOM ")
}

// prepare reads both keys, so that the source is not held for a rename that cannot succeed.
func (r *renaming) prepare(ctx context.Context, prefix string, attempt int) (*renameRequest, error) {
	began, exact := time.Now(), attempt <= exactAttempts
	old, err := r.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: r.to, Bare: r.ifNone || !exact})
	if err != nil {
		return nil, err
	}
	if old.Offline { // copyOutcome could not tell that nothing was written
		return nil, forced.ErrOffline
	}
	// The order of the reads matters, as in renaming.write.
	source, err := r.keys.Do(ctx, node.Op{Kind: node.OpGet, Key: r.from, Bare: true})
	switch {
	case err != nil:
		return nil, err
	case !source.Found:
		return nil, redis.ErrNoKey
	case r.ifNone && old.Found:
		return nil, errDestinationExists
	}
	r.before = old
	q := &renameRequest{
		Prefix: []byte(prefix), From: r.from, To: r.to, Seen: source.Version, If: node.IfAbsent, ReportAcks: true,
		Timeout: time.Minute, Patience: minPatience*time.Duration(attempt) + 2*time.Since(began),
	}
	if old.Found && exact {
		q.If, q.Version = node.IfVersion, old.Version
	} else if old.Found {
		q.If, r.blind = node.IfPresent, true
	}
	return q, nil
}

// send runs the program. After any error but node.ErrUnknown, the program has not deleted the source. copyAcks is 0
// if the owner has not reported it.
func (q *renameRequest) send(ctx context.Context, keys *door.Keys) (deleteAcks, copyAcks int, err error) {
	encoded, err := json.Marshal(q)
	if err != nil {
		return 0, 0, err
	}
	r, err := keys.Do(ctx, door.Program(q.From, append([]byte(renamePrefix), encoded...), true))
	if err != nil {
		return 0, 0, err
	}
	if text, failed := bytes.CutPrefix(r.Value, []byte(renamePrefix)); failed {
		return 0, 0, redis.Error(text)
	}
	if rest, reported := bytes.CutPrefix(r.Value, []byte(copyAcksPrefix)); reported && len(rest) > 0 {
		copyAcks, r.Value = int(rest[0]), rest[1:]
	}
	_, err = decodeResult(r.Value, 1)
	return r.Acks, copyAcks, err
}

// awaitTurn returns once the earlier writes of a key have either committed or failed for good.
func awaitTurn(ctx context.Context, keys *door.Keys, key []byte) error {
	read := program.Program{Watch: []program.Watch{{Key: key}}}
	_, err := keys.Do(ctx, door.Program(key, read.Encode(), false))
	return err
}

func isRename(code []byte) bool { return len(code) > 0 && code[0] == renamePrefix[0] }

// withRenames extends a runner with renames. Each rename is a batch of its own. pool may be nil.
func (d *Door) withRenames(runner *program.Runner, pool *quota.Pool) node.Runner {
	return func(t node.Tag, programs [][]byte) (node.Batch, error) {
		switch i := slices.IndexFunc(programs, isRename); {
		case i == 0:
			return d.runRename(t, programs[0], runner, pool)
		case i > 0:
			programs = programs[:i]
		}
		return runner.Run(t, programs)
	}
}

func (d *Door) runRename(t node.Tag, code []byte, runner *program.Runner, pool *quota.Pool) (node.Batch, error) {
	var q renameRequest
	err := json.Unmarshal(bytes.TrimPrefix(code, []byte(renamePrefix)), &q)
	if err != nil {
		return runner.Run(t, [][]byte{code}) // which replies that the program is malformed
	}
	source, err := t.Get(q.From)
	if err != nil {
		return node.Batch{}, err
	}
	owner := contract.OwnerOf(t)
	if owner != nil {
		owner.Yield() // its other tags need not wait for the copy
	}
	acks, err := d.copyHeld(&q, &source, pool)
	if err != nil {
		return node.Batch{Replies: []node.Reply{{Value: []byte(renamePrefix + failureOf(err))}}}, nil
	}
	args := [][]byte{[]byte("del"), bytes.TrimPrefix(q.From, q.Prefix)}
	removal := program.Program{Steps: []program.Step{{Kind: program.Command, Prefix: string(q.Prefix), Args: args}}}
	batch, err := runner.RunHeld(t, [][]byte{removal.Encode()})
	if q.ReportAcks && len(batch.Replies) > 0 {
		batch.Replies[0].Value = slices.Concat([]byte(copyAcksPrefix), []byte{byte(acks)}, batch.Replies[0].Value)
	}
	if owner == nil {
		return batch, err
	}
	if events := owner.Events(); events != nil && len(events.List) > 0 {
		events.List[0].Event = feed.RenameFrom
	}
	return batch, err
}

// copyHeld writes the destination, while the caller holds the queue of the source.
func (d *Door) copyHeld(q *renameRequest, source *node.Result, pool *quota.Pool) (acks int, err error) {
	if !source.Found || q.Seen.Newer(source.Version) {
		return 0, errBusySource // the next attempt reads the source again
	}
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), q.Timeout)
	defer cancel()
	// Renames can wait for each other in a cycle. The last one to start then finds its destination held already, and
	// gives up here, before it has written anything.
	brief, stop := context.WithTimeout(ctx, q.Patience)
	defer stop()
	err = awaitTurn(brief, d.keys, q.To)
	switch is := door.FailureOf(err); {
	case err == nil, is == door.Invalid: // an owner that runs no programs holds no queue either
	case door.Expired(brief), is == door.Unavailable, is == door.TooFew, is == door.Unknown:
		return 0, errBusyDestination
	default:
		return 0, err
	}
	if pool != nil {
		account := pool.NewAccount()
		defer func() { account.Settle(0) }()
		ctx = account.Attach(ctx)
	}
	err = quota.Do(ctx, func(ctx context.Context) error {
		v := redis.NewValue(d.backing(ctx, q.From), source, time.Now().UnixMilli())
		return d.copyTo(ctx, v, q.To, true, func(_ *node.Result, key []byte, put node.Op, pages contract.FewestAcks) error {
			put.Key, put.Request, put.If, put.Version = key, q.Request, q.If, q.Version
			r, err := d.keys.Do(ctx, put)
			if err == nil && !r.Fresh { // the copy may come from an earlier run, which read an older source
				return node.ErrUnknown
			}
			acks = pages.With(r.Acks)
			return err
		})
	})
	if is := door.FailureOf(err); is == door.Refused || is == door.Unknown { // the sender resolves the outcome
		return 0, errBusyDestination
	}
	return acks, err
}
