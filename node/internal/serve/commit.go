package serve

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/internal/owner"
	"github.com/chordkv/chord/node/internal/replica"
	"github.com/chordkv/chord/node/internal/watch"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// commit is a list of records of one turn that have one outcome. It succeeds when enough replicas, including this
// server, have stored all of them. The records are not atomic: if the commit fails, any of them may survive.
type commit struct {
	turn    *turn
	records []kv.Record
	need    int  // the number of replicas that must store the records
	reserve bool // the records may use the reserve of a full store
	neutral bool // the record is a journal that needs no reserve; see addsNothing
	busy    bool // the turn had several jobs when it created the commit; see holdSpares
	urgent  bool // no replica's message may be held, because the turn may depend on reachedAll
	// duplicate is true if the records belong to a write that has been attempted before, and uncertain is true if they
	// follow from a committed journal. In both cases they may take effect even if every replica refuses this commit.
	duplicate, uncertain bool

	cells   []*cell // the keys before the commit, for rollBack
	jobs    []*job  // the single-key writes that the commit answers
	omitted int     // the number of those writes that the last record stands for, besides its own; see extend
	gone    []goneKey
	done    func(c *commit, out *outbox, err error) // must not block if err is nil
	watched watch.Writes
	span    int // position in batch.spans
	tally

	oneRecord [1]kv.Record
	oneJob    [1]*job
	oneCell   [1]*cell
}

// tally counts the replicas' responses to a commit.
type tally struct {
	asked       int     // replicas that have been sent the records
	acks        int     // replicas that have stored them
	ownerStored bool    // the local store is one of those
	ownerErr    error   // why it is not
	refused     int     // replicas whose errors guarantee that they have not stored them
	failures    []error // the errors of all replicas that have not acknowledged them
	early       bool    // the turn has stopped waiting, because a majority has the records; see batch.count
	decided     bool    // the fields above no longer change

	lateAcks atomic.Int32 // replicas that have reported only after the decision that they have stored the records
}

// goneKey is a key whose deletion or expiry must be reported through Events.Gone.
type goneKey struct {
	key     []byte
	expired bool
}

// init prepares a commit without records.
func (c *commit) init(t *turn, done func(c *commit, out *outbox, err error)) {
	c.turn, c.done = t, done
	c.records, c.jobs, c.cells = c.oneRecord[:0], c.oneJob[:0], c.oneCell[:0]
	c.setLevel(kv.LevelQuorum)
}

// setLevel sets the number of replicas that must store the records.
func (c *commit) setLevel(level kv.Level) {
	s := c.turn.server
	c.need = s.Need(level, s.Config.WriteQuorum, len(c.turn.keyRange.Group))
	if mutant.AckEarly.On() {
		c.need--
	}
}

// noteGone arranges for a notification if next deletes a key, or is its first write after it has expired.
func (c *commit) noteGone(previous, next *kv.Record) {
	s := c.turn.server
	if !previous.Exists() || !s.Events.TellsGone() && !s.Sink.Load().WantsEvents() {
		return
	}
	expired := s.replica.Lapsed(*previous).Tombstone
	if expired || next.Tombstone {
		c.gone = append(c.gone, goneKey{next.Key, expired})
	}
}

// begin must be called before any store gets the records. It makes reads distrust the local store, and delays the
// watches of the keys.
func (c *commit) begin() {
	r := c.turn.server.replica
	underway := &r.Requests().Underway
	for i := range c.records {
		underway.Begin(c.records[i].Place)
	}
	if watches := r.Watched.Load(); watches != nil {
		c.watched = watches.BeginWrites(len(c.records), func(i int) []byte { return c.records[i].Key })
	}
}

// succeeded reports whether enough replicas have stored the records. With fewer than a quorum, the next election could
// miss them (mutant.AckEarly). The local store must be one of them, because turns and confirmed reads look only there
// (mutant.AckOwnLate).
func (c *commit) succeeded() bool { return c.acks >= c.need && c.ownerStored }

// reachedAll reports whether every replica has stored the records of a commit that has succeeded.
func (c *commit) reachedAll() bool {
	return c.acks+int(c.lateAcks.Load()) == len(c.turn.keyRange.Group)
}

// end passes the outcome on. err is nil if the commit has succeeded, and the result of failure otherwise.
func (c *commit) end(out *outbox, err error) {
	if !c.early {
		quorum := c.acks > len(c.turn.keyRange.Group)/2
		if err == nil && !quorum {
			// A write at level one succeeds without a quorum, so the local store may now hold an uncommitted record.
			c.turn.keyRange.Node.Doubt(false)
		}
		c.publish(err == nil, quorum)
	}
	c.done(c, out, err)
}

// publish undoes begin. If the records have been stored, it also reports them to the watches, to learners, to the
// change feed and to Events.Gone.
func (c *commit) publish(stored, quorum bool) {
	s := c.turn.server
	underway, watched := &s.replica.Requests().Underway, s.replica.Watched.Load() != nil
	for i := range c.records {
		underway.End(c.records[i].Place)
		if watched && stored && quorum && !c.duplicate { // a duplicate may have been overwritten without ever being visible
			c.watched.Acknowledge(&c.records[i])
		}
	}
	if watched {
		replica.WakeAll(c.watched.End())
	}
	if stored || mutant.FeedUncommitted.On() {
		s.owner.Forward(c.records)
	}
	if sink := s.Sink.Load(); sink != nil && stored && !c.early { // see batch.count
		c.report(sink)
	}
	if stored && len(c.gone) > 0 && s.Events.TellsGone() {
		for _, g := range c.gone {
			s.Events.Gone(g.key, g.expired)
		}
	}
}

// failure returns the error of a commit that has not got enough acknowledgments. It may block.
//
// A client that is told that its write was not applied may rely on that, so the record must never become visible later.
// But a record that is in even one store can still be committed by a read repair, by background repair or by the next
// election. The owner therefore reports a definite failure only if it can prove that no store has a record of the
// commit. In every other case the error includes ErrUnknown.
func (c *commit) failure() error {
	s, keyRange := c.turn.server, c.turn.keyRange
	failed := errors.Join(c.failures...)

	// Only an explicit refusal proves that a replica has not stored the records. After a timeout, it may have.
	allRefused := c.refused == len(c.failures)
	absent := false
	switch {
	case !allRefused:
	case c.acks == 0:
		// Several records may need several messages, and a refusal concerns only the last of those.
		absent = len(c.records) == 1 || c.othersLack()
	case c.acks == 1 && c.ownerStored && !c.duplicate && !c.uncertain:
		// The next election could adopt the local copy (mutant.OwnStoreForgotten).
		absent = c.rollBack() || mutant.OwnStoreForgotten.On()
	}
	if !absent && !c.ownerStored {
		c.resign()
	}
	if !absent || c.duplicate || c.uncertain {
		// Until repair has synchronized the replicas, reads must not trust the local store. See trusts.
		keyRange.Node.Doubt(true)
		s.reportUnknown()
		return fmt.Errorf("%w: %w: the write got %d of the %d required acknowledgments: %w",
			kv.ErrUnknown, kv.ErrConsistency, c.acks, c.need, failed)
	}

	// The request table still has the versions of these attempts, which would make a later attempt look like a
	// duplicate.
	requests := s.replica.Requests()
	if len(c.jobs) > 0 { // they all write the same key
		failed = c.jobs[0].retryIfCache(failed)
	}
	full := errors.Is(failed, kv.ErrStoreFull) && !errors.Is(failed, kv.ErrSuperseded)
	for _, j := range c.jobs {
		switch {
		case j.Request == (kv.RequestID{}):
		case full:
			// The client is about to be told that the write was not applied, so no late attempt may be applied either.
			requests.RefuseAsFull(j.Request, j.outcome.Version)
		default:
			// The request may be retried under the same ID, and must then be executed as a new one.
			requests.Forget(j.Request, j.outcome.Version)
		}
	}
	for i := range c.records { // the keys of a transaction have requests too
		requests.Forget(c.records[i].Request, c.records[i].Version)
	}
	return failed
}

// resign gives up the key range after the local store has failed to store records that other replicas may have. A near
// read may have shown such a record to a client, and the next turn would not see it (mutant.UnstoredKept).
//
// The server resigns by promising a newer ballot, which makes its own store reject the current one. It must then be
// elected again, and that election decides what has become of the records.
func (c *commit) resign() {
	if errors.Is(c.ownerErr, kv.ErrSuperseded) || mutant.UnstoredKept.On() {
		return
	}
	s, keyRange := c.turn.server, c.turn.keyRange
	if current := s.owner.Ranges.At(c.records[0].Place); current != nil && current.Ballot != keyRange.Ballot {
		return // another commit has resigned, and the election is over
	}
	// The error can be ignored, because a store that cannot record a promise cannot serve operations either.
	_ = s.replica.Promise(s.owner.NewBallot(keyRange.Node), append([]ring.Arc{keyRange.Arc}, c.turn.siblings...))
}

// rollBack removes records that only the local store has accepted, and restores the previous ones. The usual cause is
// that the other replicas are full. Without the rollback, the keys would be unreadable until those had space again,
// because a read must first copy the newest record to a quorum.
//
// rollBack reports true only if the records are gone and have left no effect. The turn's queue keeps out everything
// that could use or copy them, except background repair.
func (c *commit) rollBack() bool {
	r, by := c.turn.server.replica, c.turn.keyRange.Ballot
	compares, alone := c.storedAlone()
	if !alone {
		return false
	}
	stored := make(map[ring.ID]kv.Version, len(c.cells))
	for i := range c.records {
		stored[c.records[i].Place] = c.records[i].Version
	}
	var drop []kv.Entry
	var restore []kv.Record
	var replaces []kv.Version
	fetched := false
	for _, before := range c.cells {
		switch {
		case before.Version.IsZero():
			drop = append(drop, kv.Entry{Place: before.Place, Key: before.Key, Version: stored[before.Place]})
		case before.droppedBytes > 0:
			fetched = true
			if restored := c.restoreFromReplica(before, stored[before.Place]); !restored {
				return false
			}
		default:
			restore = append(restore, before.Record)
			replaces = append(replaces, stored[before.Place])
		}
	}
	if len(drop) > 0 {
		if n, err := r.DropBy(by, drop); err != nil || n < len(drop) {
			return false
		}
	}
	if len(restore) > 0 {
		if done, err := r.ReplaceBy(by, restore, replaces); err != nil || slices.Contains(done, false) {
			return false
		}
	}
	undisturbed := r.Compares.Load() == compares // a repair that began in the meantime may have read a record
	if undisturbed || !fetched {
		return undisturbed
	}
	// Fetching takes so long that a repair is likely. No later repair can find the records, so one more check is final.
	_, alone = c.storedAlone()
	return alone
}

// restoreFromReplica rolls back a key whose previous value the turn has dropped (see turn.spareValue), and reports
// whether it has. That record was committed, and the other replicas have refused its successor, so one of them has it.
func (c *commit) restoreFromReplica(before *cell, stored kv.Version) bool {
	s, keyRange := c.turn.server, c.turn.keyRange
	if err := s.awaitValues(s.Context, &s.values.gathered, before.droppedBytes); err != nil {
		return false
	}
	defer s.releaseValues(&s.values.gathered, before.droppedBytes)
	for _, m := range keyRange.Group[1:] {
		found, err := s.replica.FetchFrom(m, keyRange.Ballot, []kv.Want{{Key: before.Key}})
		if err != nil || found[0].Record.Version != before.Version {
			continue
		}
		done, err := s.replica.ReplaceBy(keyRange.Ballot, []kv.Record{found[0].Record}, []kv.Version{stored})
		return err == nil && done[0]
	}
	return false
}

// storedAlone reports whether the other replicas lack the records, and no background repair can be sending them. That
// holds for as long as Replica.Compares has the returned value.
//
// The repair of a full replica fails, and is retried often. If a full replica has refused the records, storedAlone
// therefore waits for a pause between repairs.
func (c *commit) storedAlone() (compares uint64, alone bool) {
	s := c.turn.server
	if len(c.cells) == 0 {
		return 0, false
	}
	full := errors.Is(errors.Join(c.failures...), kv.ErrStoreFull)
	for range s.Config.MaxAttempts {
		// The low half of Compares counts the background repairs in progress, any of which may be sending a record. A
		// repair that has already ended may have copied one, so the other replicas must confirm that they have none.
		compares = s.replica.Compares.Load()
		repairing := uint32(compares) > 0
		alone = !repairing && c.othersLack()
		undisturbed := !repairing && s.replica.Compares.Load() == compares
		if undisturbed || !full {
			return compares, alone
		}
		if err := s.Runtime.Sleep(s.Context, s.Config.MinTimeout/4); err != nil {
			break
		}
	}
	return 0, false
}

// othersLack asks all other replicas, and reports whether each has confirmed that it has none of the records.
func (c *commit) othersLack() bool {
	s, keyRange := c.turn.server, c.turn.keyRange
	others := keyRange.Group[1:]
	lacking := 0
	s.Runtime.Gather(len(others), func(i int) error {
		return s.checkLacks(others[i], keyRange, c.records)
	}, nil, func(_ int, err error) (enough bool) {
		if err == nil {
			lacking++
		}
		return false
	})
	return lacking == len(others)
}

// checkLacks returns an error unless a replica has, for each record, only an older version of its key.
func (s *Server) checkLacks(m kv.Member, keyRange *owner.Range, records []kv.Record) error {
	wants := make([]kv.Want, len(records))
	for i := range records {
		wants[i] = kv.Want{Key: records[i].Key, Bare: true}
	}
	for at := 0; at < len(wants); {
		found, err := s.replica.FetchFrom(m, keyRange.Ballot, wants[at:])
		if err != nil {
			return err
		}
		for i := range found {
			if !records[at+i].Version.Newer(found[i].Version) {
				return kv.ErrUnknown
			}
		}
		at += len(found)
	}
	return nil
}
