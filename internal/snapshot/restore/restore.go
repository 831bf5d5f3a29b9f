package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/snapshot"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

var (
	// ErrRefused means that the ring is not suitable for the snapshot. No record was loaded.
	ErrRefused = errors.New("the ring cannot take this snapshot")
	// ErrUnfinished accompanies an error after which the ring may refuse clients. Run the same restore again.
	ErrUnfinished = errors.New("the restore is unfinished")
)

// Ring is the destination of a restore.
type Ring struct {
	Client *rpc.Client
	Pass   *access.Pass      // an operator's; nil for a plaintext ring
	Loaded func(records int) // reports progress, concurrently; may be nil
	// Gateways are reachable servers of the ring, through which its guests are called.
	Gateways []string
	// Degraded is told why some keys of a successful restore lack replicas. It may be nil.
	Degraded func(why string)
	// Unaudited is told of a server that is too old to compare its records with the snapshot. It may be nil.
	Unaudited func(addr string)
	// LargestValue is that of the file's snapshot.Totals, or 0 if it is not known in advance. A ring with a lower limit
	// is then refused before it is closed.
	LargestValue int
	// ID replaces that of the file's header, unless it is 0.
	ID uint64
}

// Status is what a ring shows before a restore.
type Status struct {
	State      restoring.State
	HasRecords bool      // false while a snapshot is being loaded
	Time       time.Time // by the ring's clocks
}

// Inspect asks all servers whether a restore is possible. It changes nothing.
func Inspect(ctx context.Context, to Ring) (Status, error) {
	s := newSession(to, snapshot.Header{})
	defer s.servers.close()
	hasRecords, err := s.check(ctx)
	return Status{State: s.state, HasRecords: hasRecords, Time: s.checked}, err
}

// A session is one call of Run.
type session struct {
	Ring
	servers servers
	header  snapshot.Header
	state   restoring.State // the newest that any server is known to have
	checked time.Time       // the ring's time at the latest check; this machine's clock may differ

	maxKey, maxValue, maxBatch int // the lowest limits of all servers, in bytes

	clock    uint64              // the latest Version.Time so far
	journals map[string]struct{} // the hash tags of unfinished transactions
	ledger   ledger
	tooOld   string // the address of a server without RestoreAuditService, if there is one
}

func newSession(to Ring, header snapshot.Header) *session {
	header.ID = cmp.Or(to.ID, header.ID)
	s := &session{Ring: to, header: header, clock: header.Clock, journals: make(map[string]struct{})}
	s.servers.dial = append(rpc.WithPass(to.Pass), rpc.WithRelays(to.Pass, to.Gateways...))
	return s
}

// Run restores a snapshot into a ring that has no records, or in which a restore of the same snapshot is unfinished.
// The ring refuses clients from before the first record until the whole file has been verified and committed, and the
// owners have shown that they still have its records.
func Run(ctx context.Context, to Ring, from *snapshot.Reader) error {
	s := newSession(to, from.Header())
	defer s.servers.close()
	hello, err := to.Client.Hello(ctx)
	if err != nil {
		return err
	}
	if !hello.Member {
		return fmt.Errorf("%s: %w", hello.Addr, node.ErrNotReady)
	}
	if hello.Placement != s.header.Placement {
		return errlike.New(ErrRefused, "the snapshot needs a ring with --placement %v, but this ring uses %v", s.header.Placement, hello.Placement)
	}
	err = s.begin(ctx)
	if s.state.Stage() == restoring.Checking {
		if failed := s.reopen(ctx); s.state.Stage() != restoring.Open {
			return errlike.New(ErrUnfinished, "%w; reopen the ring: %v", err, failed)
		}
	}
	if err == nil {
		s.ledger = newLedger(s.checked)
		err = s.load(ctx, from)
	}
	var lacking string
	if err == nil {
		lacking, err = s.awaitReplicas(ctx)
	}
	if err == nil {
		err = s.audit(ctx)
	}
	if err == nil {
		err = s.finish(ctx)
	}
	if err == nil && lacking != "" && s.Degraded != nil {
		s.Degraded(lacking)
	}
	if err != nil && s.state.Stage() != restoring.Open && !errors.Is(err, ErrRefused) {
		return errlike.New(ErrUnfinished, "%w", err)
	}
	return err
}

// begin brings all servers into the stage Loading. It checks the ring twice: before closing it, so that a mistaken
// command does not disturb a live ring, and afterward, because a client may have written in between.
func (s *session) begin(ctx context.Context) error {
	hasRecords, err := s.check(ctx)
	if err == nil && !hasRecords && s.state.Stage() != restoring.Loading {
		if err = s.enter(ctx, restoring.Checking, 0); err == nil {
			hasRecords, err = s.check(ctx)
		}
	}
	loading, same := s.state.Stage() == restoring.Loading, s.state.Snapshot == s.header.ID
	switch {
	case err != nil:
		return err
	case loading && !same:
		return errlike.New(ErrRefused, "the ring holds a part of another snapshot (ID %016x); finish that restore, or start a new ring with empty data directories", s.state.Snapshot)
	case loading || !hasRecords:
		return s.enter(ctx, restoring.Loading, s.header.ID)
	case same:
		return errlike.New(ErrRefused, "the ring has already been restored from this snapshot; to return to the snapshot again, start a new ring")
	}
	return errlike.New(ErrRefused, "the ring is not empty: it has keys, recently deleted keys or revoked tokens; start a new ring with empty data directories")
}

// reopen ends the stage Checking after begin has failed, even if it was interrupted. The ring may have clients' keys.
func (s *session) reopen(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), callTimeout)
	defer cancel()
	return s.enter(ctx, restoring.Open, 0)
}

// check asks all servers for their state and their limits, and reports whether any has records.
func (s *session) check(ctx context.Context) (hasRecords bool, err error) {
	s.maxKey, s.maxValue, s.maxBatch = math.MaxInt, math.MaxInt, math.MaxInt
	err = s.onAll(ctx, func(addr string) error {
		m, err := call(ctx, &s.servers, addr, callTimeout, stub.CheckRestore, new(chordv1.CheckRestoreRequest))
		if err != nil {
			return err
		}
		state, err := restoring.Parse(m.GetState())
		if state.Step > s.state.Step {
			s.state = state
		}
		s.checked = time.UnixMilli(m.GetTime())
		if !m.GetAudits() {
			s.tooOld = addr
		}
		hasRecords = hasRecords || m.GetHasRecords()
		switch {
		case err != nil || m.GetHasRecords():
			return err
		case int(m.GetDataFormat()) < s.header.DataFormat: // a new ring may be about to switch
			return errlike.New(ErrRefused, `the snapshot needs data format %d, but %s uses format %d; see "chord data-format"`, s.header.DataFormat, addr, m.GetDataFormat())
		case m.GetMaxClock() <= s.clock:
			return errlike.New(ErrRefused, "the clock of %s is behind the time of the snapshot, %s", addr, s.header.Time.Format(time.RFC3339))
		}
		s.maxKey = min(s.maxKey, int(m.GetMaxKeyBytes()))
		s.maxValue = min(s.maxValue, int(m.GetMaxValueBytes()))
		s.maxBatch = min(s.maxBatch, int(m.GetMaxBatchBytes()))
		return nil
	})
	if tooLarge := s.checkValue(s.LargestValue); err == nil && !hasRecords && tooLarge != nil {
		err = errlike.New(ErrRefused, "%w", tooLarge)
	}
	return hasRecords, err
}

// enter brings all servers into a stage, which some may have reached already.
func (s *session) enter(ctx context.Context, stage restoring.Stage, id uint64) error {
	from, to := s.state, s.state
	if from.Stage() != stage {
		to = from.Next(stage, id)
	}
	request := &chordv1.AdvanceRestoreRequest{From: from.String(), To: to.String()}
	if stage != restoring.Open {
		s.state = to // even a call that fails may close the ring
	}
	return s.onAll(ctx, func(addr string) error {
		_, err := call(ctx, &s.servers, addr, callTimeout, stub.AdvanceRestore, request)
		if err == nil {
			s.state = to
		}
		return err
	})
}

// finish opens the ring, and completes the transactions that the snapshot has interrupted.
func (s *session) finish(ctx context.Context) error {
	request := &chordv1.FinishLoadRequest{State: s.state.String(), Clock: s.clock}
	err := s.onAll(ctx, func(addr string) error {
		_, err := call(ctx, &s.servers, addr, callTimeout, stub.FinishLoad, request)
		return err
	})
	if err != nil {
		return err
	}
	// Once one server is open, the restore has succeeded, because that server tells the others.
	if err := s.enter(ctx, restoring.Open, s.header.ID); s.state.Stage() != restoring.Open {
		return err
	}
	// An owner completes a journal before any operation on its tag, so a read that fails here leaves nothing to be seen.
	var reads []node.Op
	for tag := range s.journals {
		reads = append(reads, node.Op{Kind: node.OpGet, Key: []byte(tag), Bare: true})
	}
	s.Client.DoAll(ctx, reads)
	return nil
}
