package serve

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A transaction changes keys with one {tag} atomically. Those keys share a key range, except with a probability of one
// in billions. Their owner shuts the tag, so that no other operation on it can start, and then:
//
//   - reads the keys and checks the conditions,
//   - writes a journal, which is a record with the same tag that holds the new values,
//   - writes the keys once a majority has stored the journal, and
//   - deletes the journal and opens the tag.
//
// The transaction is committed once a majority has the journal. If the owner fails after that, the next owner finds the
// journal and finishes it before any other operation on the tag (see tags.go). A replica serves no near reads for a tag
// while it has a journal. If the owner fails while only a minority has the journal, the journal may surface later. It
// is then applied only if none of its keys has changed. The client has been told that the outcome is unknown.

// txn answers the OpTxn that a batch consists of.
func (b *batch) txn() {
	o := &b.ops[0]
	r, err := b.server.txn(o)
	b.answer(o, r, err)
	b.flush()
}

func (s *Server) txn(o *owned) (kv.Result, error) {
	if !s.knownToAll(o) {
		return kv.Result{}, fmt.Errorf("%w: a replica of these keys runs an older release", kv.ErrApart)
	}
	latch := s.tags.at(o.place)
	if err := s.shutTag(latch); err != nil {
		return kv.Result{}, err
	}
	c, err := s.txnOf(o)
	if err == nil {
		err = c.run(o)
	}
	if err != nil || !c.made {
		latch.open()
		return kv.Result{Acks: s.Need(kv.LevelQuorum, s.Config.WriteQuorum, len(o.e.Group))}, err
	}
	s.Runtime.Go(func() { // the client need not wait for that
		c.forget()
		latch.open()
	})
	return kv.Result{Fresh: true, Acks: s.Need(kv.LevelQuorum, s.Config.WriteQuorum, len(o.e.Group))}, nil
}

// txn is an atomic change of keys with one tag. The task that holds a txn has shut the tag.
type txn struct {
	server  *Server
	journal []byte    // its key
	ballot  kv.Ballot // by which this process owns the tag: with another one, somebody else may have decided something in between
	request kv.RequestID
	shrinks bool    // see kv.Op.Shrinks; it also covers the journal
	parts   []kv.Op // puts, deletes, and gets of keys that only have to be as they are; the version is that which was found
	made    bool    // the keys have changed, and the journal is left
}

// txnOf returns an empty txn for the tag of o's key, under the ballot that currently owns it.
func (s *Server) txnOf(o *owned) (*txn, error) {
	e := s.owner.Owning(o.place, o.Op)
	if e == nil {
		return nil, s.owner.WhyUnowned(o.place)
	}
	return &txn{server: s, journal: kv.JournalOf(o.Key), ballot: e.Ballot, request: o.Request, shrinks: o.Shrinks}, nil
}

// run carries out an OpTxn.
func (c *txn) run(o *owned) error {
	if err := c.finish(); err != nil {
		return err
	}
	parts, err := o.Parts()
	if err != nil {
		return err
	}
	if done, err := c.doneBefore(o, parts); done || err != nil {
		return err
	}
	err = c.plan(parts)
	if errors.Is(err, kv.ErrCondition) {
		if o.Retry { // no journal of an earlier message may come to light any more
			if _, failed := c.do(kv.Op{Kind: kv.OpDelete, Key: c.journal}); failed != nil {
				return fmt.Errorf("%w: %w", kv.ErrUnknown, failed)
			}
		}
		c.server.replica.Requests().Refuse(o.Request)
	}
	if err != nil || !slices.ContainsFunc(c.parts, func(part kv.Op) bool { return !part.Reads() }) {
		return err
	}
	if err := c.note(); err != nil {
		return err
	}
	err = c.write()
	if errors.Is(err, kv.ErrStoreFull) && !errors.Is(err, kv.ErrUnknown) { // no key has changed
		if _, failed := c.do(kv.Op{Kind: kv.OpDelete, Key: c.journal}); failed == nil {
			return err
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w", kv.ErrUnknown, err)
	}
	c.made = true
	return nil
}

// plan reads the keys, and finds out what they become. Its error is that of the first condition that does not hold.
func (c *txn) plan(parts []kv.Op) error {
	reads := make([]kv.Op, len(parts))
	for i, part := range parts {
		reads[i] = kv.Op{Kind: kv.OpGet, Key: part.Key, Bare: true}
	}
	found, err := c.do(reads...)
	if err != nil {
		return err
	}
	size, most := 0, kv.MaxTxnBytes(c.server.Config.MaxValueBytes)
	for i := range parts {
		if size += len(parts[i].Key) + len(parts[i].Value) + 32; parts[i].Kind == kv.OpTouch {
			size += found[i].Result.Size
		}
	}
	if size > most {
		return fmt.Errorf("%w: the transaction's keys and values total %d bytes, but the limit is %d", kv.ErrInvalid, size, most)
	}
	c.parts = make([]kv.Op, len(parts))
	for i, part := range parts {
		r := &found[i].Result
		latest := kv.Record{Version: r.Version, Tombstone: !r.Found, Manifest: r.Manifest}
		if err := part.CheckCondition(&latest); err != nil {
			return fmt.Errorf("%q: %w", part.Key, err)
		}
		if part.Kind == kv.OpTouch {
			if part, err = c.touched(part, r); err != nil {
				return err
			}
		} else if part.Kind == kv.OpPut && part.KeepsExpiry() {
			part.Expires = r.Expires
		}
		if part.TTL > 0 {
			part.Expires = part.Expiry(kv.Version{Time: c.server.replica.Clock.Wall()})
		}
		if part.Kind == kv.OpDelete && !r.Found {
			part.Kind = kv.OpGet // there is nothing to delete
		}
		part.TTL, part.If, part.Version = 0, kv.Always, r.Version
		c.parts[i] = part
	}
	return nil
}

// touched makes of a touch a put of the value that is there.
func (c *txn) touched(part kv.Op, found *kv.Result) (kv.Op, error) {
	latest := kv.Record{Version: found.Version, Manifest: found.Manifest}
	if found.Manifest {
		return part, fmt.Errorf("%q: %w", part.Key, kv.Unmet(kv.Chunked, &latest))
	}
	whole, err := c.do(kv.Op{Kind: kv.OpGet, Key: part.Key})
	if err != nil {
		return part, err
	}
	r := &whole[0].Result
	if !r.Found { // it has expired meanwhile
		latest.Tombstone = true
		return part, fmt.Errorf("%q: %w", part.Key, kv.Unmet(kv.Missing, &latest))
	}
	part.Kind, part.Value, part.Flags, part.Form = kv.OpPut, r.Value, r.Flags, r.Form
	return part, nil
}

// note writes the journal: the request that the change is of, and what the keys become.
func (c *txn) note() error {
	if mutant.Unjournaled.On() {
		return nil
	}
	_, err := c.do(kv.Op{Kind: kv.OpPut, Key: c.journal, Value: kv.AppendParts(slices.Clone(c.request[:]), c.parts)})
	return err
}

// write applies the changes to the keys. Each write has its own request ID, so that a retry recognizes it. The deletes
// come last, because a full store accepts them but may reject the puts.
func (c *txn) write() error {
	partial := false // some keys have changed
	for _, kind := range []kv.Kind{kv.OpPut, kv.OpDelete} {
		var writes []kv.Op
		for i, part := range c.parts {
			if part.Kind == kind {
				part.If, part.Version, part.Request = kv.Always, kv.Version{}, partOf(c.request, i)
				writes = append(writes, part)
			}
		}
		answers, err := c.do(writes...)
		partial = partial || slices.ContainsFunc(answers, func(a kv.Answer) bool { return a.Err == nil })
		if partial && errors.Is(err, kv.ErrStoreFull) { // the journal must stay, so that the rest is applied later
			return fmt.Errorf("%w: %w", kv.ErrUnknown, err)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// partOf returns the request id of a part of a request.
func partOf(r kv.RequestID, i int) kv.RequestID {
	binary.BigEndian.PutUint32(r[12:], binary.BigEndian.Uint32(r[12:])+uint32(i)+1)
	return r
}

// doneBefore reports whether the request has changed the keys already, or was refused, which is the error then. No
// journal is left, so all of the changes were made, or none: one of them tells.
func (c *txn) doneBefore(o *owned, parts []kv.Op) (bool, error) {
	if mutant.TxnAnew.On() {
		return false, nil
	}
	s := c.server
	requests := s.replica.Requests()
	if v, seen := requests.Find(c.request); seen && v.IsZero() {
		return false, kv.Unmet(kv.Earlier, &kv.Record{})
	}
	puts := slices.ContainsFunc(parts, func(part kv.Op) bool { return part.Kind == kv.OpPut || part.Kind == kv.OpTouch })
	for i, part := range parts {
		if part.Reads() || puts && part.Kind == kv.OpDelete { // maybe there was nothing to delete
			continue
		}
		one := *o
		one.Op = &kv.Op{Kind: kv.OpPut, Key: part.Key, Request: partOf(c.request, i), Retry: o.Retry, Age: o.Age}
		one.place, _ = s.PlaceOf(part.Key)
		if v, seen := requests.Find(one.Request); seen && !v.IsZero() {
			return true, nil
		}
		w := write{owned: &one}
		latest, err := w.latest()
		if err != nil || latest.Request == one.Request {
			return err == nil, err
		}
		if w.repeated() {
			if given, err := w.givenElsewhere(latest); given || err != nil {
				return given, err
			}
		}
		if puts {
			return false, nil
		}
	}
	return false, nil
}

// givenElsewhere asks other members whether they know the request of a write.
func (w *write) givenElsewhere(latest kv.Record) (bool, error) {
	s := w.server
	need := s.Need(kv.LevelQuorum, s.Config.ReadQuorum, len(w.e.Group))
	w.past = new(quorumRead)
	w.past.begin(w.owned)
	if s.Await(s.Context, func(wake func()) { s.askFirst([]*quorumRead{w.past}, need, wake) }) != nil {
		return false, kv.ErrNotReady
	}
	if err := w.remembered(need); err != nil {
		return false, err
	}
	if w.past.given.IsZero() && w.doubtful && !w.untouched(latest) {
		return false, fmt.Errorf("%w: %w", kv.ErrUnknown, kv.ErrForgotten)
	}
	return !w.past.given.IsZero(), nil
}

// finish completes the transaction in the local store's journal, if there is one.
func (c *txn) finish() error {
	found, err := c.stored(c.journal)
	if err != nil || !found.Exists() || mutant.JournalMissed.On() {
		return err
	}
	left := *c
	left.shrinks = true // the journal blocks its tag, deletes included, until it is finished
	left.parts, err = (&kv.Op{Value: found.Value[min(len(left.request), len(found.Value)):]}).Parts()
	if err != nil {
		return fmt.Errorf("%w: transaction journal: %w", kv.ErrCorrupt, err)
	}
	copy(left.request[:], found.Value)
	counts := true
	for i := range left.parts {
		same, err := left.asFound(i)
		if err != nil {
			return err
		}
		counts = counts && same
	}
	if counts {
		if err := left.note(); err != nil { // maybe not most members have it
			return err
		}
		if err := left.write(); err != nil {
			return err
		}
	}
	_, err = c.do(kv.Op{Kind: kv.OpDelete, Key: c.journal})
	return err
}

// asFound reports whether a key is as the change has found it, or has left it. If neither, the journal has come to
// light late, or its changes were made long ago.
func (c *txn) asFound(i int) (bool, error) {
	part := &c.parts[i]
	r, err := c.stored(part.Key)
	made := !part.Reads() && r.Request == partOf(c.request, i)
	return made || r.Version == part.Version || r.Version.IsZero(), err // zero: what was there has expired or was deleted, and is forgotten
}

// stored returns the record of a key in the local store. If it cannot be read there, it is fetched from other members
// first.
func (c *txn) stored(key []byte) (kv.Record, error) {
	place, err := c.server.PlaceOf(key)
	if err != nil {
		return kv.Record{}, err
	}
	r, _, err := c.server.replica.Stored(place, key)
	if errors.Is(err, kv.ErrCorrupt) {
		if _, err = c.do(kv.Op{Kind: kv.OpGet, Key: key}); err == nil {
			r, _, err = c.server.replica.Stored(place, key)
		}
	}
	return r, err
}

// forget deletes the journal when all is done. Nothing else may happen to the tag before most members have forgotten
// it.
func (c *txn) forget() {
	s, pause := c.server, time.Millisecond
	// Bound: the range. With another ballot, whoever comes next finds the journal, and that all is done.
	for {
		_, err := c.do(kv.Op{Kind: kv.OpDelete, Key: c.journal})
		if err == nil || errors.Is(err, kv.ErrSuperseded) || errors.Is(err, kv.ErrNotOwner) || s.Runtime.Sleep(s.Context, s.Jitter(pause)) != nil {
			return
		}
		pause = min(2*pause, s.Config.ReplicaTimeout)
	}
}

// do executes operations on keys of the tag concurrently, and returns the first error. If the outcomes of all
// operations are known, it returns them even with an error.
func (c *txn) do(ops ...kv.Op) ([]kv.Answer, error) {
	if len(ops) == 0 {
		return nil, nil
	}
	s, maybe := c.server, error(nil)
	for i := range ops {
		if !ops[i].Reads() && ops[i].Request == (kv.RequestID{}) {
			ops[i].Request = s.newRequest()
		}
		if !ops[i].Reads() {
			maybe, ops[i].Shrinks = kv.ErrUnknown, c.shrinks
		}
	}
	// Bound: MaxAttempts.
	for attempt := 0; ; attempt++ {
		t := batchAnswers{answers: make([]kv.Answer, len(ops)), answered: make([]bool, len(ops)), left: len(ops)}
		stopped := s.Runtime.Await(s.Context, func(wake func()) {
			t.wake = wake
			s.Runtime.Go(func() {
				s.serveAll(ops, &c.ballot, func(answers []kv.Answer) {
					for _, a := range answers {
						t.put(a.Index, a.Result, a.Err)
					}
				})
			})
		})
		if stopped != nil {
			return nil, errors.Join(maybe, kv.ErrNotReady)
		}
		answers := t.end(nil)
		i := slices.IndexFunc(answers, func(a kv.Answer) bool { return a.Err != nil })
		if i < 0 {
			return answers, nil
		}
		unsure := slices.ContainsFunc(answers, func(a kv.Answer) bool { return errors.Is(a.Err, kv.ErrUnknown) })
		switch err := answers[i].Err; {
		case !unsure:
			return answers, err
		case attempt+1 >= s.Config.MaxAttempts || errors.Is(err, kv.ErrSuperseded) || s.Runtime.Sleep(s.Context, s.Jitter(time.Millisecond<<attempt)) != nil:
			return nil, fmt.Errorf("%w: %w", kv.ErrUnknown, err)
		}
	}
}

// knownToAll reports whether all responding replicas support journals. A replica of an earlier release would expose a
// partial transaction.
func (s *Server) knownToAll(o *owned) bool {
	if _, ok := s.Peers.(kv.Confirmer); !ok {
		return true
	}
	now := s.Steady()
	var unsure []kv.Member
	for _, m := range o.e.Group[1:] {
		if s.old.Has(m.Addr, now) {
			return false
		}
		if !s.modern.Has(m.Addr, now) && !s.Suspected(kv.RefOf(m)) {
			unsure = append(unsure, m)
		}
	}
	known := true
	if len(unsure) > 0 {
		s.Runtime.Gather(len(unsure), func(i int) error {
			_, err := s.replica.ConfirmAt(unsure[i], []kv.OwnedRange{rangeOf(o.e)})
			return err
		}, nil, func(i int, err error) (enough bool) {
			switch {
			case errors.Is(err, kv.ErrInvalid):
				known = false
			case err == nil:
				s.modern.Add(unsure[i].Addr, now, now.Add(oldFor))
			}
			return false
		})
	}
	return known
}
