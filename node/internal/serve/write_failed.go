package serve

import (
	"errors"
	"fmt"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// failure returns the error of a write whose record too few members have. The write counts as not applied only if no
// store has the record, not even the own one: else the next owner may find it there.
func (w *write) failure(need int) error {
	if w.stage == answered {
		return nil
	}
	failed := errors.Join(w.failures...)

	notApplied := false
	allRefused := w.refused == len(w.failures)
	if allRefused && !w.duplicate {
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
		w.node.Doubt(true)
		return fmt.Errorf("%w: %w: the write got %d of the %d required acknowledgments: %w",
			kv.ErrUnknown, kv.ErrConsistency, w.acks, need, failed)
	}

	requests := w.server.replica.Requests()
	full := errors.Is(failed, kv.ErrStoreFull) && !errors.Is(failed, kv.ErrSuperseded)
	switch {
	case w.Request == (kv.RequestID{}):
	case full && w.by == nil:
		requests.RefuseAsFull(w.Request, w.record.Version)
	default:
		requests.Forget(w.Request, w.record.Version)
	}
	return failed
}

// rollBack puts the former record back into the local store if no other member has taken the new one, maybe for want of
// room: else nobody could read the key until other members take it, too. It reports false if a member may have got the
// record since from a read or a repair, or if another write was decided by it.
func (w *write) rollBack() bool {
	s := w.server
	defer w.unfence()
	compares := s.replica.Compares.Load()
	if err := w.fence(); err != nil {
		return false
	}
	overlapped := w.stage == parallel && w.latch().Begun.Load() != w.position
	repairing := uint32(compares) > 0
	if overlapped || repairing {
		return false
	}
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
	if w.previous.Version.IsZero() {
		n, err := s.replica.DropBy(w.keyRange.Ballot, []kv.Entry{w.record.Entry()})
		return err == nil && n == 1 && s.replica.Compares.Load() == compares
	}
	done, err := s.replica.ReplaceBy(w.keyRange.Ballot, []kv.Record{w.previous}, []kv.Version{w.record.Version})
	return err == nil && done[0] && s.replica.Compares.Load() == compares
}
