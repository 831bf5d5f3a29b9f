package replica

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/node/internal/delta"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// ValueBudget returns the size of a budget for the stored values that writes in flight hold. It has room for four of the
// largest values, whose limit follows from the server's memory.
func (r *Replica) ValueBudget() int {
	return max(4*cmp.Or(r.AffordableValue, r.Config.MaxValueBytes), 8<<20)
}

// MaxBacklog limits the bytes of edited values that an owner keeps for one replica, and that a replica restores from
// deltas at a time.
func (r *Replica) MaxBacklog() int { return 2 * r.ValueBudget() }

// minCountedValue is the size from which a restored value counts against MaxBacklog.
const minCountedValue = 8 << 10

var errTooManyDeltas = fmt.Errorf("%w: the replica has no memory for another delta", kv.ErrInvalid)

// expandDeltas restores the values of the records of the last part that have arrived as deltas. The earlier parts of
// the message may hold their bases. Nothing of the part may be stored after an error.
//
// The transport bounds only the bytes that it carries. expandDeltas therefore adds the sizes of the values to
// expandedBytes and to *charged, and rejects a delta that does not fit. The owner then sends the whole record.
func (r *Replica) expandDeltas(parts []kv.Part, charged *int64) error {
	records := parts[len(parts)-1].Records
	for i := range records {
		rec := &records[i]
		if !rec.Delta {
			continue
		}
		if size := delta.Size(rec); size >= minCountedValue {
			total := r.expandedBytes.Add(size)
			if total > max(int64(r.MaxBacklog()), size) {
				r.expandedBytes.Add(-size)
				return errTooManyDeltas
			}
			*charged += size
		}
		value, err := delta.Decode(rec, kv.MaxTxnBytes(r.Config.MaxValueBytes), func(key []byte, v kv.Version) []byte { return r.baseValue(parts, key, v) })
		if err != nil {
			return err
		}
		rec.Value, rec.Delta = value, false
	}
	return nil
}

// baseValue returns the value of a version of a key, or nil. The version need not be committed or durable, because it
// only supplies bytes, which the delta's checksum verifies. The owner does not wait for a slower replica, so the version
// may still be on its way into the store.
func (r *Replica) baseValue(message []kv.Part, key []byte, v kv.Version) []byte {
	for _, part := range slices.Backward(message) {
		if value := valueAmong(part.Records, key, v); value != nil {
			return value
		}
	}
	if value := r.unsynced.value(key, v); value != nil {
		return value
	}
	place, err := r.PlaceOf(key)
	if err != nil {
		return nil
	}
	stored, _, err := r.Store.GetAt(place, key)
	if err != nil || stored.Version != v && !mutant.DeltaUnchecked.On() {
		return nil
	}
	return stored.Value
}

func valueAmong(records []kv.Record, key []byte, v kv.Version) []byte {
	for i := range records {
		if rec := &records[i]; rec.Version == v && !rec.Delta && bytes.Equal(rec.Key, key) {
			return rec.Value
		}
	}
	return nil
}

// TakesDeltas reports whether StartDeltas may be called for a server, and is likely to save bytes.
func (r *Replica) TakesDeltas(addr string) bool {
	return r.Peers.TakesDeltas(addr) && !r.lacksBases.Has(addr, r.Steady())
}

// StartDeltas is like StartExchange, but first sends short, which has deltas in place of some values of whole. If the
// replica rejects a part of short as invalid, it gets that part of whole.
func (r *Replica) StartDeltas(to kv.Member, short, whole []kv.Part, mayWait bool, done func([]kv.PartAnswer)) {
	began := r.Steady()
	large := r.Transit.BeginParts(whole) // the replica's disk still has to write them
	r.StartExchange(to, short, mayWait, func(answers []kv.PartAnswer) {
		r.Transit.End(large)
		var rejected []int
		var again []kv.Part
		for i := range answers {
			if errors.Is(answers[i].Err, kv.ErrInvalid) {
				rejected, again = append(rejected, i), append(again, whole[i])
			}
		}
		if len(again) == 0 || mutant.DeltaFinal.On() {
			done(answers)
			return
		}
		// The deltas in flight build on the rejected one. Unless whole records follow until all of those have been resent,
		// a distant replica would reject every further delta of a busy key.
		now := r.Steady()
		r.lacksBases.Add(to.Addr, now, now.Add(2*now.Sub(began)))
		final := slices.Clone(answers)
		r.StartExchange(to, again, false, func(answers []kv.PartAnswer) {
			for n, i := range rejected {
				final[i] = answers[n]
			}
			done(final)
		})
	})
}
