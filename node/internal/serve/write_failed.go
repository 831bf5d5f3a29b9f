package serve

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// This file decides what to report for a write that did not get enough acknowledgments. A client that is told that its
// write was not applied may rely on that, so the record must never become visible later. But a record that is in even
// one store can still be committed by a read repair, by background repair or by the next election. The owner therefore
// reports a definite failure only if it can prove that no store has the record. In every other case the error includes
// ErrUnknown.

// failure returns the error for a write that replicate has left unanswered. need is the number of acknowledgments that
// the write required.
func (w *write) failure(need int) error {
	if w.stage == answered {
		return nil
	}
	failed := errors.Join(w.failures...)

	// Only an explicit refusal proves that a replica has not stored the record. After a timeout, it may have. For a
	// duplicate, even refusals prove nothing, because the earlier attempt may have been stored.
	notApplied := false
	allRefused := w.refused == len(w.failures)
	if allRefused && !w.duplicate {
		// A count of zero acknowledgments does not prove that no store has the record. On the ordered path (order.go),
		// the owner stores the record locally before it replicates the record. The next election could adopt that local
		// copy, so such a write must not be reported as not applied (mutant.OwnStoreForgotten).
		storedNowhere := w.acks == 0 && w.stage != storedLocally
		storedOnlyHere := w.ownerStored && w.acks == 1
		switch {
		case storedNowhere:
			notApplied = true
		case storedOnlyHere:
			notApplied = w.rollBack()
		}
		notApplied = notApplied || mutant.OwnStoreForgotten.On()
	}
	if !notApplied {
		// Until repair has synchronized the replicas, reads must not trust the local store. See readLocal.
		w.node.Doubt(true)
		return fmt.Errorf("%w: %w: the write got %d of the %d required acknowledgments: %w",
			kv.ErrUnknown, kv.ErrConsistency, w.acks, need, failed)
	}

	// The request table still has the version of this attempt, which would make a later attempt look like a duplicate.
	requests := w.server.replica.Requests()
	full := errors.Is(failed, kv.ErrStoreFull) && !errors.Is(failed, kv.ErrSuperseded)
	switch {
	case w.Request == (kv.RequestID{}):
	case full && w.by == nil:
		// The client is about to be told that the write was not applied, so no late attempt may be applied either.
		requests.RefuseAsFull(w.Request, w.record.Version)
	default:
		// The request may be retried under the same ID, and must then be executed as a new one.
		requests.Forget(w.Request, w.record.Version)
	}
	return failed
}

// rollBack removes the record of a write that only the local store has accepted, and restores the previous record. The
// usual cause is that the other replicas are full. Without the rollback, the key would be unreadable until they had
// space again, because a read must first copy the newest record to a quorum.
//
// rollBack reports true only if the record is gone and has left no effect. Three things can copy or use the record in
// the meantime, and rollBack rules out each of them: a read repair, background repair, and a later write of the key.
func (w *write) rollBack() bool {
	s := w.server
	defer w.unfence()
	compares := s.replica.Compares.Load()
	// The fence waits for the read repairs and plain writes in flight, and keeps new ones from starting.
	if err := w.fence(); err != nil {
		return false
	}
	// If another plain write has overlapped this one, w.previous may not be the record that this write replaced. A read
	// repair also enters the latch, and has the same effect on the count.
	overlapped := w.stage == parallel && w.latch().Begun.Load() != w.position
	// The low half of Compares counts the background repairs in progress, any of which may be sending the record.
	repairing := uint32(compares) > 0
	if overlapped || repairing {
		return false
	}
	// A repair that has already ended may have copied the record, so every other replica must confirm that it has
	// another version.
	others := w.keyRange.Group[1:]
	lack := 0
	s.Runtime.Gather(len(others), func(i int) error {
		found, err := s.replica.FetchFrom(others[i], w.keyRange.Ballot, []kv.Want{{Key: w.Key, Bare: true}})
		if err == nil && found[0].Version == w.record.Version {
			err = kv.ErrUnknown
		}
		return err
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			lack++
		}
		return false
	})
	if lack < len(others) {
		return false
	}
	// Both store calls compare versions, so they fail if a later write has replaced the record. Compares must be
	// unchanged, because a background repair that began in the meantime may have read the record.
	if w.previous.Version.IsZero() {
		n, err := s.replica.DropBy(w.keyRange.Ballot, []kv.Entry{w.record.Entry()})
		return err == nil && n == 1 && s.replica.Compares.Load() == compares
	}
	done, err := s.replica.ReplaceBy(w.keyRange.Ballot, []kv.Record{w.previous}, []kv.Version{w.record.Version})
	return err == nil && done[0] && s.replica.Compares.Load() == compares
}
