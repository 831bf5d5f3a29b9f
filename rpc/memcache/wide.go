package memcache

import (
	"bytes"
	"context"
	"slices"

	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/door"
)

// A run normally reads few values, because they may be large. A run that only reads can be repeated, so it takes many
// more gets, and gives them budgets. If the values exceed those, it leaves the additional gets to later runs.

// readWide extends a full run with the gets at the start of the input, and executes it. It returns the number of bytes
// that it has taken. If that is 0, the run is as it was, and has not been executed.
func (s *session) readWide(ctx context.Context, in []byte, r *door.Run) (taken int) {
	ends := r.Close || r.Skip != 0 || r.Need != 0 || s.clearing != nil || len(s.requests) == 0
	if ends || !s.startsWithGet(in) || !onlyRead(s.requests) || !s.unawaited.none() || quota.From(ctx).Contended() {
		return 0
	}
	narrow := len(s.requests)
	for s.startsWithGet(in[taken:]) && s.reads < min(quota.Width(s.valueSize), maxRequests) && len(s.requests) < 2*maxRequests {
		if verdict := s.admit(in[taken:]); verdict != load.Execute {
			break
		}
		before, trial := len(s.requests), *r
		n := s.read(s, in[taken:], &trial)
		if n == 0 || trial.Close || trial.Skip != 0 || !onlyRead(s.requests[before:]) {
			s.requests = slices.Delete(s.requests, before, len(s.requests))
			break
		}
		taken += n
	}
	if taken == 0 {
		return 0
	}
	if fits := s.askWithBudgets(ctx); !fits {
		s.requests = slices.Delete(s.requests, narrow, len(s.requests))
		return 0
	}
	return taken
}

// startsWithGet reports whether the next command may be a get. Parsing such a command only adds requests to the run.
func (s *session) startsWithGet(in []byte) bool {
	if s.binary {
		const get, getQ, getK, getKQ = 0x00, 0x09, 0x0c, 0x0d
		return len(in) > 1 && slices.Contains([]byte{get, getQ, getK, getKQ}, in[1])
	}
	return bytes.HasPrefix(in, []byte("get ")) || bytes.HasPrefix(in, []byte("gets ")) || bytes.HasPrefix(in, []byte("mg "))
}

func onlyRead(requests []request) bool {
	for i := range requests {
		if q := &requests[i]; q.edit != nil || q.quiet || q.op.Kind != 0 && !q.op.Reads() {
			return false
		}
	}
	return true
}

// askWithBudgets executes the gets of the run. If it reports false, it has left them unanswered.
func (s *session) askWithBudgets(ctx context.Context) (fits bool) {
	ops := make([]node.Op, 0, s.reads)
	for i := range s.requests {
		if q := &s.requests[i]; q.op.Reads() {
			s.batch, ops = append(s.batch, q), append(ops, q.op)
			ops[len(ops)-1].Budget = quota.Budget(s.reads)
		}
	}
	memory := quota.From(ctx)
	charged := memory.Taken()
	answers, size := s.door.keys.DoAll(s.admission.InParts(ctx, len(ops)), ops), 0
	fits = true
	for i := range answers {
		size += len(answers[i].Result.Value)
		fits = fits && door.FailureOf(answers[i].Err) != door.TooMuch
	}
	if !fits || size > len(ops)*int(quota.Budget(s.reads)) { // the gets of one key share a read, but not a reply
		memory.Return(memory.Taken() - charged)
		s.valueSize = 4 * int(quota.Budget(s.reads))
		return false
	}
	for i, q := range s.batch {
		q.result, q.err = answers[i].Result, answers[i].Err
		s.door.settle(ctx, q)
	}
	return true
}

// predict notes the size of the run's values. The estimate falls gradually, because the large values that have made a
// run fail may still lie ahead.
func (s *session) predict(replyBytes int) {
	values := 0
	for i := range s.requests {
		if q := &s.requests[i]; !q.quiet && q.op.Reads() {
			values++
		}
	}
	if values > 0 {
		s.valueSize = max(replyBytes/values, s.valueSize/2)
	}
}
