package door

import (
	"context"
	"slices"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/internal/client"
)

// Each batch takes a round trip, so batches should be large. A batch can have maxReads operations whose results may have
// any size. Operations whose results are limited can be added while there is room for them.

const (
	// maxAtOnce limits the operations in one batch. A command can have a million keys, and each may need a goroutine.
	maxAtOnce = 4096
	// maxRoom keeps the replies to the programs of one batch within the reply size limit.
	maxRoom = maxUnread - maxReads*quota.Allowance
	// maxBudgeted is the size of the results after which no further operation with its caller's budget starts.
	maxBudgeted = 4 * maxRunReplies
)

var errOverBudget = errlike.New(ErrTooMuch, "the operations exceed their budget")

// doMany executes operations in batches, and stops reading values once they exceed the reply size limit.
func (k *Keys) doMany(ctx context.Context, ops []node.Op) []node.Answer {
	parts := load.TakeParts(ctx)
	if k.Guard != nil && slices.ContainsFunc(ops, func(op node.Op) bool { return k.allow(ctx, &op) != nil }) {
		return rpc.DoAll(ctx, k.Do, ops) // which refuses those
	}
	if parts == nil && isNarrow(ops) {
		return k.doAll(ctx, ops)
	}
	s := newSeries(ops)
	s.room = k.widen(ctx, s.wantedRoom())
	defer k.widened.Add(-int64(s.room))
	lateAt := timeLeft(ctx) / 4 * 3
	// Bound: each batch answers all of its operations or halves the width, and at maxReads no get is repeated.
	for len(s.pending) > 0 {
		most := maxAtOnce
		if parts != nil {
			most = min(parts.Next(len(s.pending)), most)
		}
		if batch, indexes := s.next(most, timeLeft(ctx) < lateAt); len(batch) > 0 {
			s.record(indexes, k.doAll(ctx, batch))
		}
	}
	return s.answers
}

// returnsValue reports whether the result of an operation may be large.
func returnsValue(op *node.Op) bool {
	return op.Kind == node.OpGet && !op.Bare || op.Kind == node.OpProgram
}

// isNarrow reports whether operations fit in one batch without extra room.
func isNarrow(ops []node.Op) bool {
	values := 0
	for i := 0; i < len(ops) && values <= maxReads; i++ {
		if returnsValue(&ops[i]) {
			values++
		}
	}
	return values <= maxReads && len(ops) <= maxAtOnce
}

// widen returns how many bytes of room a batch may have. The caller must subtract them from k.widened afterward.
//
// That memory is not charged while the operations are in flight, so all clients share a limit. It causes no waiting,
// because a narrow batch works too.
func (k *Keys) widen(ctx context.Context, wanted int) int {
	limit := quota.From(ctx).PoolSize() / 4
	excess := min(max(int(k.widened.Add(int64(wanted)))-limit, 0), wanted)
	k.widened.Add(-int64(excess))
	return wanted - excess
}

// series divides operations into batches. It gives budgets to the gets that have none, and repeats those that fail for
// that reason in narrower batches.
type series struct {
	ops     []node.Op
	answers []node.Answer
	pending []int // indexes of the operations without an answer
	room    int
	width   int   // how many gets with the series' own budget the next batch may have
	size    int   // of the results so far
	failure error // of all further operations that return a value
}

func newSeries(ops []node.Op) series {
	s := series{ops: ops, answers: make([]node.Answer, len(ops)), pending: make([]int, len(ops))}
	gets, onlyGets := 0, true
	for i := range ops {
		s.pending[i], s.answers[i].Index = i, i
		onlyGets = onlyGets && ops[i].Reads()
		if lacksBudget(&ops[i]) {
			gets++
		}
	}
	if gets > maxReads && (onlyGets || client.DistinctKeys(ops)) { // a repeated get must not see a later write
		s.width = min(gets, maxAtOnce)
	}
	return s
}

func lacksBudget(op *node.Op) bool { return op.Reads() && !op.Bare && op.Budget == 0 }

// limit returns the budget with which an operation is sent, and the room that it takes. The room is 0 if the size of the
// result is not limited.
func (s *series) limit(op *node.Op) (budget uint32, room int) {
	switch {
	case op.Kind == node.OpProgram && retry.Writes(op):
		// It can use that much at its owner without being charged, however short it is. A PFADD rewrites 12 KB.
		return op.Budget, quota.Allowance
	case lacksBudget(op) && s.width > maxReads:
		return quota.Budget(s.width), int(quota.Budget(s.width))
	}
	return op.Budget, int(op.Budget)
}

func (s *series) wantedRoom() (wanted int) {
	for i := 0; i < min(len(s.ops), maxAtOnce) && wanted < maxRoom; i++ {
		_, room := s.limit(&s.ops[i])
		wanted += room
	}
	return min(wanted, maxRoom)
}

// next removes a batch from the pending operations, and fails those that must no longer start.
func (s *series) next(most int, late bool) (batch []node.Op, indexes []int) {
	most = min(len(s.pending), most)
	batch, indexes = make([]node.Op, 0, min(most, s.width+maxReads+s.room/keyBytes)), s.pending[:0]
	for room, reads, gets := s.room, maxReads, max(s.width, maxReads); len(s.pending) > 0 && len(batch) < most; s.pending = s.pending[1:] {
		i := s.pending[0]
		op := &s.ops[i]
		budget, needs := s.limit(op)
		if lacksBudget(op) {
			gets--
		}
		switch {
		case !returnsValue(op):
		case s.failure != nil:
			s.answers[i].Err = s.failure
			continue
		case op.Budget != 0 && (late || s.size > maxBudgeted):
			s.answers[i].Err = errOverBudget
			continue
		case gets >= 0 && needs > 0 && needs <= room:
			room -= needs
		case gets >= 0 && reads > 0:
			reads--
		default:
			return batch, indexes
		}
		batch, indexes = append(batch, *op), append(indexes, i)
		batch[len(batch)-1].Budget = budget
	}
	return batch, indexes
}

// record takes the answers to a batch.
func (s *series) record(indexes []int, answers []node.Answer) {
	var again []int
	size := 0
	for n, i := range indexes {
		a := &answers[n]
		if a.Err == errOverBudget && s.ops[i].Budget == 0 {
			again = append(again, i)
			continue
		}
		s.answers[i].Result, s.answers[i].Err = a.Result, a.Err
		size += len(a.Result.Value)
		if quota.Refused(a.Err) { // the remaining values would be read in vain
			s.failure = a.Err
		}
	}
	if s.size += size; s.size > maxUnread && s.failure == nil {
		s.failure = ErrTooMuch
	}
	if len(again) > 0 {
		s.width = min(s.width/2, quota.Width(size/max(len(indexes)-len(again), 1)))
		s.pending = append(again, s.pending...)
	}
}
