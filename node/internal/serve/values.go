package serve

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A short write, such as a delete, a touch or an append, holds its key's old value until it commits, so the sizes of the
// operations do not bound the owner's memory. This file bounds the values of at least largeValue bytes. A store tells
// the exact size of a value only by reading it, so a turn reads one value, and drops it at once unless it fits in a
// budget. Each budget has the size Replica.ValueBudget.
//
//   - A turn waits for the values that it needs: those of single-key writes, and those that a transaction touches. It
//     waits only while it holds none, and a turn that holds some waits for no other turn, so there is no deadlock. A
//     write whose time runs out in that wait is refused while its sender can still learn that nothing was applied.
//   - Other values are spare. Transactions and programs keep them if they fit, to save a second read and to send
//     deltas. No turn waits for that budget, because a program may wait for other turns.
//   - The gathered reads of turns wait for a third budget, and so do the rollbacks that fetch dropped values. Those that
//     hold it wait only for replicas.
//   - While that memory is scarce, every read of a turn that may be large is first charged as one of the largest
//     values to a fourth budget. Otherwise a slow disk would let any number of turns read at once. Gets of
//     values that may be huge share that budget, because each single get and each batch has its own task.
//   - The Runner has its own budget for the values that it gets, until it calls view.Forget.
//   - The records that result from such writes stay in memory until the slowest replica has responded. A replica with
//     too large a backlog of them is skipped like a suspected one.

// turnValues is what a turn has taken from the budgets.
type turnValues struct {
	neededBytes, spareBytes int
	credit                  int       // charged as needed bytes, for the later jobs of a turn that has waited
	neededSince             time.Time // when neededBytes were first charged
	inherited               *turn     // the previous turn, whose values this turn holds until it has written their keys
}

// errNoRoom means that a job, and all jobs after it, must wait for a turn in which that job comes first.
var errNoRoom = errors.New("the job waits for memory")

// useLatest returns the cell of the key of a single-key write, and charges the value that the write replaces.
func (t *turn) useLatest(j *job) (*cell, error) {
	if c := t.find(j.Key); c != nil {
		held := t.tryHold(len(c.latest().Value))
		if !held {
			return nil, errNoRoom
		}
		return c, nil
	}
	c := t.newCell()
	size := 0
	if t.server.values.needed.contended.Load() {
		// A large value would be dropped at once. A burst of such reads would leave no CPU time for the writes.
		size, _ = t.server.sizeBound(j.place, j.Key)
	}
	if size < largeValue || size <= t.credit {
		if err := t.load(c, j.place, j.Key); err != nil {
			return nil, err
		}
		size = len(c.Value)
		if held := t.tryHold(size); held {
			t.keep(c)
			return c, nil
		}
		*c = cell{}
	}
	if j != t.jobs[0] || t.inherited != nil {
		return nil, errNoRoom
	}
	if err := t.awaitRoom(size); err != nil {
		return nil, err
	}
	if err := t.load(c, j.place, j.Key); err != nil {
		return nil, err
	}
	if excess := size - len(c.Value); excess > 0 {
		t.neededBytes -= excess
		t.server.releaseValues(&t.server.values.needed, excess)
	}
	t.keep(c)
	return c, nil
}

// sizeBound is readahead.Store.SizeBound. It reports false if the store has no estimate.
func (s *Server) sizeBound(place ring.ID, key []byte) (bytes int, known bool) {
	if s.replica.Store == nil {
		return 0, false
	}
	store := s.replica.Store.ReadAhead()
	if store == nil {
		return 0, false
	}
	return store.SizeBound(kv.Cursor{Place: place, Key: key}), true
}

// readStored reads a key from the local store.
func (t *turn) readStored(place ring.ID, key []byte) (kv.Record, error) {
	s, v := t.server, &t.server.values
	spare := v.spare.Load()
	scarce := v.needed.contended.Load() || spare > 0 && spare > int64(s.replica.ValueBudget()/2)
	if scarce { // a small read must not wait behind the large ones
		bytes, known := s.sizeBound(place, key)
		scarce = !known || bytes >= largeValue
	}
	if !scarce {
		return s.replica.ReadBy(t.keyRange.Ballot, place, key)
	}
	largest := s.replica.ValueBudget() / 4
	held := v.reading.hold(largest, s.replica.ValueBudget(), nil)
	if !held {
		t.yield()
		if err := s.awaitValues(s.Context, &v.reading, largest); err != nil {
			return kv.Record{}, err
		}
	}
	defer s.releaseValues(&v.reading, largest)
	return s.replica.ReadBy(t.keyRange.Ballot, place, key)
}

// hugeValue is the size from which a few dozen concurrent reads from the disk could exhaust a server's memory.
const hugeValue = 1 << 20

// beginLoad waits until a get may read its key from the local store. Unless there is an error, the caller must release
// the returned bytes from values.reading.
func (s *Server) beginLoad(ctx context.Context, place ring.ID, key []byte) (bytes int, err error) {
	if bytes = s.loadBytes(place, key); bytes == 0 {
		return 0, nil
	}
	if err := s.awaitValues(ctx, &s.values.reading, bytes); err != nil {
		return 0, err
	}
	return bytes, nil
}

// loadBytes returns what a get must take from values.reading, which is 0 unless its value may be huge.
func (s *Server) loadBytes(place ring.ID, key []byte) int {
	bytes, _ := s.sizeBound(place, key)
	if bytes < hugeValue {
		return 0
	}
	return min(bytes, s.replica.ValueBudget()/4)
}

// tryHold charges a needed value, and reports false if it does not fit now.
func (t *turn) tryHold(bytes int) bool {
	if bytes < largeValue {
		return true
	}
	if bytes <= t.credit {
		t.credit -= bytes
		t.addNeeded(bytes)
		return true
	}
	held := t.server.values.needed.hold(bytes, t.server.replica.ValueBudget(), nil)
	if held {
		t.addNeeded(bytes)
	}
	return held
}

func (t *turn) addNeeded(bytes int) {
	if t.neededBytes == 0 {
		t.neededSince = t.server.Steady()
	}
	t.neededBytes += bytes
}

// awaitRoom waits until needed values are charged for the turn's first job. The turn must not hold any. It refuses the
// job if that would probably miss its deadline, because the sender would then have to report an unknown outcome.
func (t *turn) awaitRoom(bytes int) error {
	held := t.tryHold(bytes)
	if held {
		return nil
	}
	t.yield()
	s, j := t.server, t.jobs[0]
	// Without room for the later jobs, a busy hash tag would rejoin the line for each write.
	credit := max(min(int64(bytes)*int64(len(t.jobs)-1), int64(maxBatchBytes-bytes)), 0)
	wanted, began := bytes+int(credit), s.Steady()
	patience := s.Context
	if left, limited := j.timeLeft(); limited {
		var cancel context.CancelFunc
		patience, cancel = s.Runtime.WithTimeout(s.Context, left-left/10) // the refusal must arrive in time
		defer cancel()
	}
	if err := s.awaitValues(patience, &s.values.needed, wanted); err != nil {
		if s.Context.Err() != nil {
			return err
		}
		return j.unstarted(contract.ErrNoTime)
	}
	// A short wait shows that the other turns are quick now, whatever a stall has once done to holdTime.
	expected := min(time.Duration(s.values.holdTime.Load()), s.Steady().Sub(began))
	if left, limited := j.timeLeft(); limited && left < 2*expected {
		s.releaseValues(&s.values.needed, wanted)
		return j.unstarted(contract.ErrNoTime)
	}
	t.addNeeded(bytes)
	t.credit += int(credit)
	return nil
}

// timeLeft returns the time until the job's deadline, and reports false if that is not known.
func (j *job) timeLeft() (left time.Duration, limited bool) {
	now, known := j.server.Agreed()
	return time.UnixMilli(j.Deadline).Sub(now), known && j.Deadline != 0
}

// awaitValues waits until a budget has granted bytes. If ctx ends first, it returns ErrNotReady and holds nothing.
func (s *Server) awaitValues(ctx context.Context, budget *valueQueue, bytes int) error {
	var decided atomic.Bool // by the grant or by the end of ctx, whichever comes first
	ended := s.Runtime.Await(ctx, func(wake func()) {
		grant := func() {
			if abandoned := decided.Swap(true); abandoned {
				s.releaseValues(budget, bytes)
				return
			}
			wake()
		}
		held := budget.hold(bytes, s.replica.ValueBudget(), grant)
		if held {
			grant()
		}
	})
	if granted := decided.Swap(true); ended != nil && !granted {
		return kv.ErrNotReady
	}
	return nil
}

func (s *Server) releaseValues(budget *valueQueue, bytes int) {
	if bytes > 0 {
		replica.WakeAll(budget.release(bytes, s.replica.ValueBudget()))
	}
}

// beginCharged is q.begin for the gathered read of a turn. It returns the bytes that the caller must release.
func (s *Server) beginCharged(q *quorumRead, get *job) (bytes int, err error) {
	q.begin(get)
	bytes = len(q.newest.Value)
	if bytes < largeValue {
		return 0, nil
	}
	held := s.values.gathered.hold(bytes, s.replica.ValueBudget(), nil)
	if held {
		return bytes, nil
	}
	*q = quorumRead{}
	if err := s.awaitValues(s.Context, &s.values.gathered, bytes); err != nil {
		return 0, err
	}
	q.begin(get)
	return bytes, nil
}

// spareValue charges the value of a cell that the turn may not need, or drops it if it does not fit.
func (t *turn) spareValue(c *cell) {
	size := len(c.Value)
	if size < largeValue || c.spare {
		return
	}
	spare := &t.server.values.spare
	total := spare.Add(int64(size))
	if total > int64(t.server.replica.ValueBudget()) {
		spare.Add(int64(-size))
		c.dropValue()
		return
	}
	c.spare = true
	t.spareBytes += size
}

// Forget implements contract.OwnerTag.
func (v view) Forget(key []byte) {
	if c := v.find(key); c != nil {
		v.spareValue(c)
	}
}

// restoreValue reads the value of a cell again, if it was dropped. The turn's queue keeps writes out, so the record can
// only have expired.
func (t *turn) restoreValue(c *cell) error {
	if c.droppedBytes == 0 || c.expired {
		return nil
	}
	var again cell
	if err := t.load(&again, c.Place, c.Key); err != nil {
		return err
	}
	if again.Version != c.Version || !again.Exists() {
		return fmt.Errorf("%w: the key expired while it was being read", kv.ErrCondition)
	}
	c.Value, c.droppedBytes = again.Value, 0
	return nil
}

// restoreTouched restores the dropped values that a transaction touches, because its journal must contain them.
func (t *turn) restoreTouched() error {
	var touched []*cell
	bytes := 0
	for _, c := range t.cells {
		if c.droppedBytes > 0 && c.write != nil && c.write.Kind == kv.OpTouch {
			touched = append(touched, c)
			bytes = min(bytes+c.droppedBytes, maxJournalBytes+1)
		}
	}
	limit := t.server.maxTouchedBytes()
	switch {
	case bytes == 0:
		return nil
	case bytes > limit:
		return errlike.New(kv.ErrInvalid, "the transaction touches more than %d bytes of values, which is the limit of this server", limit)
	case t.inherited != nil:
		return errLater
	}
	if err := t.awaitRoom(bytes); err != nil {
		return err
	}
	for _, c := range touched {
		err := t.restoreValue(c)
		if errors.Is(err, kv.ErrCondition) {
			return errLater // the next turn finds the key missing
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// maxTouchedBytes returns the limit for restoreTouched. The owner holds each value twice, with the copy in the journal.
func (s *Server) maxTouchedBytes() int {
	if l := &s.formatLimits; l.Affordable < l.Format9.Value { // the server has little memory
		return min(8*s.replica.ValueBudget(), maxJournalBytes)
	}
	return maxJournalBytes
}

// releaseValues is called when a turn ends. If the next turn must write its keys, that turn inherits its values.
func (t *turn) releaseValues() {
	if p := t.inherited; p != nil {
		t.inherited = nil
		p.releaseOwnValues()
	}
	if t.queue.unwritten != t {
		t.releaseOwnValues()
	}
}

// releaseOwnValues drops the turn's values, because the turn stays in memory until the slowest replica has responded.
func (t *turn) releaseOwnValues() {
	s := t.server
	for _, c := range t.cells {
		if len(c.Value) >= largeValue {
			c.dropValue()
		}
	}
	if t.spareBytes > 0 {
		s.values.spare.Add(int64(-t.spareBytes))
	}
	if t.neededBytes > 0 {
		s.values.noteHold(s.Steady().Sub(t.neededSince))
	}
	s.releaseValues(&s.values.needed, t.neededBytes+t.credit)
}

// backlogged reports whether the owner holds too many records for a replica that has not responded.
func (s *Server) backlogged(addr string) bool {
	return s.values.backlog.of(addr) > s.replica.MaxBacklog()
}

// anyBacklogged reports false if no replica is backlogged. It takes no lock.
func (s *Server) anyBacklogged() bool {
	return s.values.backlog.total.Load() > int64(s.replica.MaxBacklog())
}
