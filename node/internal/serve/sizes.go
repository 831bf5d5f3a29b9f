package serve

import (
	"fmt"

	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/node/kv"
)

// formatLimits holds the size limits that depend on the ring's data format. They are at most those of the Config.
type formatLimits struct {
	dataformat.Limits
	ring dataformat.SizeSwitch // nil if only the Config applies
}

// EnforceLimits makes the server apply dataformat.Limits.CheckWrite to the records that it creates.
func (s *Server) EnforceLimits(ring dataformat.SizeSwitch) {
	s.formatLimits = formatLimits{ring.Limits(), ring}
	s.replica.AffordableValue = s.formatLimits.Affordable
}

// checkRecordSize returns an error if next, which replaces latest, is too large. droppedBytes is the length of
// the value of latest, if a turn has dropped it.
//
// The format is checked here and not on arrival for two reasons. The retry of an applied write must get its result
// although the ring has begun to switch back, and a write that has waited must not follow the search for large records.
// A record that is already too large for the format may change, as long as it does not grow, so that it can be deleted.
func (s *Server) checkRecordSize(next, latest *kv.Record, droppedBytes int) error {
	l, key, value := &s.formatLimits, len(next.Key), len(next.Value)
	if value > s.Config.MaxValueBytes && !kv.IsJournal(next.Key) {
		return fmt.Errorf("%w: the value would have %d bytes, but the limit is %d", kv.ErrInvalid, value, s.Config.MaxValueBytes)
	}
	fitsAnyFormat := l.ring == nil || key <= l.Format8.Key && value <= l.Format8.Value
	if fitsAnyFormat || kv.IsJournal(next.Key) || latest.Exists() && value <= len(latest.Value)+droppedBytes {
		return nil
	}
	return l.CheckWrite(l.ring.Step(), key, value)
}

// portableValueBytes returns the size of the largest value that is allowed in every data format.
func (s *Server) portableValueBytes() int {
	if l := &s.formatLimits; l.ring != nil {
		return l.Format8.Value
	}
	return s.Config.MaxValueBytes
}
