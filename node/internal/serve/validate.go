package serve

import (
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// validate returns an error if an operation is malformed, exceeds a limit, or is a retry that is too old to be
// recognized. It also refuses operations during a restore.
func (s *Server) validate(op *kv.Op) error {
	if err := s.checkFence(op); err != nil {
		return err
	}
	conditionalRead := op.If != kv.Always && op.Reads()
	deleteIfAbsent := op.If == kv.IfAbsent && op.Kind == kv.OpDelete
	switch {
	case op.Kind < kv.OpGet || op.Kind > kv.OpProgram:
		return fmt.Errorf("%w: unknown operation %d", kv.ErrInvalid, op.Kind)
	case op.If > kv.IfVersion || conditionalRead || deleteIfAbsent:
		return fmt.Errorf("%w: %v does not support the condition %q", kv.ErrInvalid, op.Kind, op.If)
	case op.If == kv.IfVersion && op.Version.IsZero():
		return fmt.Errorf("%w: %v with the condition %q requires a version", kv.ErrInvalid, op.Kind, op.If)
	case op.Level > kv.LevelAll:
		return fmt.Errorf("%w: unknown consistency level %d", kv.ErrInvalid, op.Level)
	case op.Form > kv.Stream:
		return fmt.Errorf("%w: unknown data type %d", kv.ErrInvalid, op.Form)
	case (op.Flags != 0 || op.Form != kv.Plain) && op.Kind != kv.OpPut && op.Kind != kv.OpManifest:
		return fmt.Errorf("%w: %v does not accept flags or a data type", kv.ErrInvalid, op.Kind)
	case op.Deadline < 0 || op.Issued < 0:
		return fmt.Errorf("%w: the deadline (%d) and the time of issue (%d) must not be negative", kv.ErrInvalid, op.Deadline, op.Issued)
	case op.Retry && s.tooLate(op.Age):
		return fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	case len(op.Key) == 0:
		return fmt.Errorf("%w: the key is empty", kv.ErrInvalid)
	case keyspace.TooLong(op.Key, s.Config.MaxKeyBytes) && len(op.Name()) > s.Config.MaxKeyBytes:
		return fmt.Errorf("%w: the key has %d bytes, but the limit is %d", kv.ErrInvalid, keyspace.Size(op.Key), s.Config.MaxKeyBytes)
	case len(op.Value) > s.Config.MaxValueBytes && op.Kind < kv.OpTxn:
		return fmt.Errorf("%w: the value has %d bytes, but the limit is %d", kv.ErrInvalid, len(op.Value), s.Config.MaxValueBytes)
	}
	switch {
	case op.Kind == kv.OpTxn:
		return s.validateParts(op)
	case kv.IsJournal(op.Key) && !op.Reads():
		return fmt.Errorf("%w: the key is reserved for transaction journals", kv.ErrInvalid)
	case op.Kind == kv.OpProgram:
		return op.CheckProgram()
	}
	if op.Expiring() || op.Kind == kv.OpTouch {
		if err := op.CheckExpiry(s.Runtime.Now()); err != nil {
			return err
		}
	}
	return nil
}

// tooLate reports whether a retry is so old that the evidence of its first attempt may have been purged with a
// tombstone. The margin covers clock skew and the time that the retry has spent in flight, which its age does not
// include.
func (s *Server) tooLate(age time.Duration) bool {
	grace := s.Config.TombstoneGrace
	return grace > 0 && age >= grace-min(grace/4, replica.RequestMemory)
}

// validateParts validates the operations that an OpTxn contains.
func (s *Server) validateParts(op *kv.Op) error {
	if s.Placement() != ring.BySlot {
		return fmt.Errorf("%w: it uses --placement sha256, which does not store keys with the same hash tag together", kv.ErrApart)
	}
	if err := op.CheckParts(); err != nil {
		return err
	}
	parts, _ := op.Parts()
	for i := range parts {
		if part := &parts[i]; part.Reads() {
			part.If = kv.Always // in a transaction, a get may have a condition
		}
		if err := s.validate(&parts[i]); err != nil {
			return err
		}
	}
	return kv.CheckTxnBytes(parts, 0, s.Config.MaxValueBytes)
}
