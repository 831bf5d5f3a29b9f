package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// ScanOptions configures Client.Scan. A zero field selects the default.
type ScanOptions struct {
	Level       node.Level            // consistency level for reading values; default node.LevelQuorum
	Page        int                   // keys listed per request, or more where most keys are deleted or unwanted; default 512, at most 1024
	Concurrency int                   // most values read concurrently and held in memory; default 64, or a page if Bare is set
	Patience    time.Duration         // how long the scan may make no progress before it fails; default 30s
	Bare        bool                  // omit the values
	KeysOnly    bool                  // like Bare, but set only the key and its position in each record, which is much cheaper
	Only        func(key []byte) bool // selects the keys to return; default all
	Progress    func(done float64)    // called after each page with the completed fraction of the range, from 0 to 1

	// Passed is called after each page with the last key of that page, which may be a deleted key. A caller can use it to
	// end a scan that finds nothing for a long time, and to resume from there. If Passed returns an error, Scan stops and
	// returns that error unchanged.
	Passed func(last node.Cursor) error
}

func (o ScanOptions) withDefaults() ScanOptions {
	o.Page = min(cmp.Or(o.Page, 512), wire.MaxPage)
	o.Bare = o.Bare || o.KeysOnly
	if o.Bare { // there are no values to hold
		o.Concurrency = cmp.Or(o.Concurrency, max(64, o.Page))
	}
	o.Concurrency = cmp.Or(o.Concurrency, 64)
	o.Patience = cmp.Or(o.Patience, 30*time.Second)
	if o.Only == nil {
		o.Only = func([]byte) bool { return true }
	}
	if o.Progress == nil {
		o.Progress = func(float64) {}
	}
	return o
}

// Scan calls fn for each existing key in the key range arc, starting after the given cursor. It visits each key exactly
// once, in hash order, even while servers join or fail. A key that exists throughout the scan is always visited. A key
// that is written or deleted during the scan may or may not be visited.
//
// The record passed to fn holds the key's position, value, version, expiry, flags and data type, and whether the value
// is a manifest. The function must not retain or modify the record's slices. If fn returns an error, Scan stops and
// returns that error unchanged. To resume after any error, call Scan again with the cursor of the last key that fn
// accepted.
//
// Scan lists the keys of each key range on a majority of the range's replicas, all under the same
// ballot. Together, these lists contain every key whose write was acknowledged. Scan merges the lists and then reads
// the values as Get does, except that the reads do not count as use in a bounded database. It does not read a key for
// which all lists show the same tombstone. If the lists prove which version of a key is current, one replica supplies the
// value, and with KeysOnly the key is not read at all. All scans of a Client share a limit of 1,024 reads in flight.
//
// A peer that works offline lists its own copy instead, which may be stale; see ClientConfig.OnOffline.
func (c *Client) Scan(
	ctx context.Context, arc ring.Arc, after node.Cursor, opts ScanOptions, fn func(r node.Record) error,
) error {
	opts = opts.withDefaults()
	s := &scan{c: c, arc: arc, opts: opts, fn: fn, page: opts.Page, window: new(scanWindow), pos: arc.After, start: time.Now()}
	hello, err := c.Hello(ctx)
	if err != nil {
		return s.failed(err)
	}
	s.placement = hello.Placement
	if s.placement == ring.Unplaced {
		return s.failed(fmt.Errorf("%s: %w", hello.Addr, node.ErrNotReady))
	}
	if hello.Protocol < wire.BallotProtocol {
		return s.failed(errlike.New(node.ErrInvalid, "%s runs an older version (%s); use a client of that version to list its keys", hello.Addr, hello.Version))
	}
	s.replicas, s.readQuorum = hello.Replicas, hello.ReadQuorum
	if after.Key != nil {
		id := s.placement.Of(after.Key)
		if !arc.Contains(id) {
			return s.failed(fmt.Errorf("%w: the cursor is outside the key range %v", node.ErrInvalid, arc))
		}
		s.after, s.pos = after.Key, id.Prev()
	}
	s.first = s.pos
	return s.run(ctx)
}

// scan is the state of one Scan call.
type scan struct {
	c          *Client
	arc        ring.Arc
	opts       ScanOptions
	fn         func(r node.Record) error
	placement  ring.Placement
	replicas   int
	readQuorum int
	start      time.Time

	sparse bool // the next request asks the replicas to omit tombstones
	dense  int  // how many more requests must not be sparse
	page   int  // how many keys the next request lists
	window *scanWindow
	pos    ring.ID // all keys up to this position are done
	after  []byte  // the last key that is done, if a key range is partly done; its position is pos.Next()
	done   bool
	owner  ring.View // the owner of pos.Next(); zero if it must be looked up

	first    ring.ID // pos at the start
	seen     int     // keys listed so far
	unwanted int     // keys of the last page that were neither deleted nor selected

	listedAhead *rangeListing // the next page, if deliverPage has listed it
}

func (s *scan) run(ctx context.Context) error {
	moved, retries := time.Now(), 0
	for !s.done {
		from := s.after
		err := s.step(ctx)
		if err == nil || !bytes.Equal(from, s.after) {
			moved, retries = time.Now(), 0
		}
		var stop *scanStopped
		switch {
		case err == nil:
			s.opts.Progress(s.progress())
			continue
		case errors.As(err, &stop):
			return stop.err
		case ctx.Err() != nil, s.c.ctx.Err() != nil, permanent(err), errors.Is(err, forced.ErrOffline), time.Since(moved) > s.opts.Patience:
			return s.failed(err)
		}
		// The ring is changing, or a server has failed. Look up the owner again, and resume at the cursor.
		s.owner = ring.View{}
		if stop := s.c.backOff(ctx, retries); stop != nil {
			return s.failed(err)
		}
		retries++
	}
	return nil
}

// scanStopped wraps an error from one of the caller's functions, so that run does not retry it.
type scanStopped struct{ err error }

func (e *scanStopped) Error() string { return e.err.Error() }

// step lists and delivers one page of keys.
func (s *scan) step(ctx context.Context) error {
	l, err := s.nextPage(ctx)
	if err != nil {
		return err
	}
	if l.disputed {
		s.sparse, s.dense = false, densePages
		return nil
	}
	keys := l.keys
	if err := s.deliverPage(ctx, l); err != nil {
		return err
	}
	if len(keys) > 0 && s.opts.Passed != nil {
		last := &keys[len(keys)-1]
		if err := s.opts.Passed(node.Cursor{Place: last.id, Key: last.key}); err != nil {
			return &scanStopped{err}
		}
	}
	s.advance(l)
	return nil
}

// advance moves on from a page whose keys are done.
func (s *scan) advance(l rangeListing) {
	s.resize(l.keys, l.omitted)
	s.seen, s.owner = s.seen+len(l.keys), l.owner
	if l.complete {
		s.pos, s.after = l.through, nil
		s.done = l.through == s.arc.Through
		if l.through == l.piece.Through {
			s.owner = ring.View{}
		}
	}
}

// densePages applies if the replicas have omitted different tombstones from a page. It is the number of pages that the
// scan then lists with all their tombstones.
const densePages = 16

// resize plans the next request, so that its page holds about ScanOptions.Page keys that are wanted and not deleted.
// The arguments describe the last page.
func (s *scan) resize(keys []listed, omitted bool) {
	live := 0
	for i := range keys {
		if !keys[i].deleted {
			live++
		}
	}
	s.dense = max(s.dense-1, 0)
	s.sparse = s.dense == 0 && (omitted || 2*live < len(keys))
	wanted := live - s.unwanted
	switch {
	case wanted == 0 && live > 0:
		s.page = wire.MaxPage
	case s.sparse:
		s.page = min(s.opts.Page*max(live, 1)/max(wanted, 1), wire.MaxPage)
	case len(keys) > 0:
		s.page = min(s.opts.Page*len(keys)/max(wanted, 1), wire.MaxPage)
	}
}

// piece returns the key range from a position to the end of its owner's range, or to the end of the scan if that comes
// first.
func (s *scan) piece(after ring.ID, owner ring.Ref) ring.Arc {
	through := owner.ID
	scanEndsFirst := s.offset(s.arc.Through).Less(s.offset(through))
	wrapsAround := s.offset(through).Less(s.offset(after.Next())) // the owner's range extends past the scan's start
	if scanEndsFirst || wrapsAround {
		through = s.arc.Through
	}
	return ring.Arc{After: after, Through: through}
}

// offset returns the distance of an ID from the start of the scan.
func (s *scan) offset(id ring.ID) ring.ID { return ring.Distance(s.arc.After.Next(), id) }

// progress returns the fraction of the key range that is done.
func (s *scan) progress() float64 {
	if s.done {
		return 1
	}
	if s.pos == s.arc.After {
		return 0
	}
	return ring.Arc{After: s.arc.After, Through: s.pos}.Share() / s.arc.Share()
}

// permanent reports whether a retry would fail too.
func permanent(err error) bool {
	_, remedy := diagnose(node.OpGet, err)
	return remedy == giveUp
}

func (s *scan) failed(err error) error {
	if s.c.ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", wire.ErrClosed, err)
	}
	e := &OpError{Op: "scan", Elapsed: time.Since(s.start), Retryable: !permanent(err), Err: err}
	if s.arc != ring.FullArc() {
		e.Op += " " + s.arc.String()
	}
	var cause *OpError
	if errors.As(err, &cause) {
		e.Attempted, e.Attempts = cause.Attempted, cause.Attempts
	}
	return e
}
