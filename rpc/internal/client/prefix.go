package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// PrefixOptions configures Client.WatchPrefix. A zero field selects the default.
type PrefixOptions struct {
	Changes bool                  // report only changes, not the initial values
	Begun   func(processes int)   // called once, after the initial values were reported or skipped; receives the number of servers being watched
	Only    func(key []byte) bool // selects the keys to report; default all
	Keys    int                   // maximum number of keys whose last reported version is remembered; default 2^20, which takes about 130 MB
}

const (
	// prefixReads bounds the keys that are read at a time, and held in memory.
	prefixReads = 64
	// prefixCheck is how often a watch of a prefix looks whether it still hears of everything.
	prefixCheck = time.Second
)

// WatchPrefix calls fn for the keys that begin with prefix, or for all keys if prefix is empty. It first reports the
// current value of each existing key, in no particular order. It then reports changes, including deletions and
// expiries. An expiry is reported with the version of the expired value.
//
// Each result comes from a quorum read. The versions reported for a key increase. If several changes happen in quick
// succession, the watch may skip all but the last. The final state of a key is always reported, even if servers join or
// fail. The watch remembers the reported versions of at most opts.Keys keys. If more keys match, the least recently
// reported keys may be reported again.
//
// The function fn is called for one key at a time. It must not retain or modify the slices that it receives. If fn
// returns an error, WatchPrefix returns that error unchanged.
//
// WatchPrefix returns an *OpError in these cases:
//   - The context ends or the client is closed.
//   - A key cannot be read for 30 seconds.
//   - For 30 seconds, so many servers are unreachable that the watch could miss a write.
//   - The ring was restored from a backup. The error then wraps ErrRestored.
//
// Every server streams the versions that it stores to the client, so the client learns of each write from several
// replicas. The client reads a key whenever it sees a version newer than the last one that it reported.
func (c *Client) WatchPrefix(ctx context.Context, prefix []byte, opts PrefixOptions, fn func(key []byte, r node.Result) error) error {
	w := &prefixWatch{c: c, prefix: bytes.Clone(prefix), opts: opts, fn: fn, start: time.Now(), reading: make(map[string]*prefixRead)}
	w.report.Op = "watch prefix " + quoteKey(prefix)
	if c.ctx.Err() != nil {
		return w.failed(wire.ErrClosed, false)
	}
	open := c.watches.Add(1)
	defer c.watches.Add(-1)
	if open > maxWatches {
		return w.failed(errManyWatches, true)
	}
	hello, err := c.enter(ctx)
	var nobody *OpError
	if errors.As(err, &nobody) {
		w.report.Attempted, w.report.Attempts = nobody.Attempted, nobody.Attempts
		return w.failed(nobody.Err, nobody.Retryable)
	}
	if n, limit := len(prefix), hello.MaxKeyBytes; n > limit {
		return w.failed(fmt.Errorf("%w: the prefix has %d bytes, but the key size limit is %d", node.ErrInvalid, n, limit), false)
	}
	w.ring = hello.Cluster
	w.spare = hello.WriteQuorum - 1
	w.delivered = newDeliveredVersions(cmp.Or(opts.Keys, 1<<20))
	w.members = members{c: c, prefix: w.prefix, byAddr: make(map[string]*memberStream), status: make(chan memberEvent), stored: make(chan memberEvent)}
	w.found = make(chan prefixResult, prefixReads)
	w.entered = make(chan node.Hello, 1)
	defer w.tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	w.members.follow(ctx, hello.Addr, w.tasks.Go)
	w.members.greet(ctx, w.tasks.Go)
	return w.run(ctx)
}

// prefixWatch is a WatchPrefix under way. Its fields belong to the caller's goroutine.
type prefixWatch struct {
	c      *Client
	prefix []byte
	opts   PrefixOptions
	fn     func(key []byte, r node.Result) error
	ring   node.ClusterID
	spare  int // processes that may be unheard: each write is on one more
	start  time.Time
	report OpError

	members   members
	entering  bool
	entered   chan node.Hello // of the next process after all were lost; zero if there is none
	uncovered int             // checks in a row that found too few processes telling
	backlog   []node.Entry    // heard, not looked at yet
	reading   map[string]*prefixRead
	found     chan prefixResult
	delivered *deliveredVersions
	phase     prefixPhase
	early     int // keys that are being read still of what was there at first
	tasks     sync.WaitGroup
}

// prefixPhase is how far a watch of a prefix is.
type prefixPhase uint8

const (
	listing  prefixPhase = iota // not every process has told all that it has
	settling                    // some of that is still being read
	watching
)

// prefixRead is a key that is being read.
type prefixRead struct {
	early bool        // it was heard of during the listing
	again *node.Entry // heard of since the read began
}

// prefixResult is what a read has found.
type prefixResult struct {
	key   string
	began time.Duration // the read, since the watch
	r     node.Result
	err   error
}

func (w *prefixWatch) run(ctx context.Context) error {
	check := time.NewTicker(prefixCheck)
	defer check.Stop()
	for {
		var stored chan memberEvent
		if len(w.backlog) == 0 { // else the processes wait
			stored = w.members.stored
		}
		var err error
		select {
		case n := <-w.members.status:
			err = w.handleEvent(ctx, n)
		case n := <-stored:
			err = w.handleEvent(ctx, n)
		case f := <-w.found:
			err = w.deliver(ctx, f)
		case addr := <-w.members.greeted:
			w.members.greeting--
			if addr != "" {
				w.members.follow(ctx, addr, w.tasks.Go)
			}
		case h := <-w.entered:
			w.entering = false
			if h.Addr != "" {
				w.members.follow(ctx, h.Addr, w.tasks.Go)
			}
		case <-check.C:
			err = w.check(ctx)
		case <-ctx.Done():
		}
		switch {
		case w.c.ctx.Err() != nil:
			return w.failed(wire.ErrClosed, false)
		case ctx.Err() != nil:
			return w.failed(ctx.Err(), true)
		case err != nil:
			return err
		}
		w.drainBacklog(ctx)
		w.advance()
	}
}

// hear takes in what a process tells.
func (w *prefixWatch) handleEvent(ctx context.Context, n memberEvent) error {
	if n.err != nil {
		w.report.attempt(n.addr)
		if _, remedy := diagnose(node.OpGet, n.err); remedy == giveUp {
			return w.failed(n.err, false)
		}
	}
	if !n.cluster.IsZero() && !w.ring.IsZero() && n.cluster != w.ring {
		return w.failed(wire.ErrRestored, true)
	}
	for _, addr := range w.members.note(n) {
		w.members.follow(ctx, addr, w.tasks.Go)
	}
	w.backlog = append(w.backlog, n.stored.Entries...)
	if err := w.members.full(); err != nil {
		return w.failed(err, false)
	}
	return nil
}

// drainBacklog reads the keys that were heard of, so many at a time.
func (w *prefixWatch) drainBacklog(ctx context.Context) {
	for len(w.backlog) > 0 && len(w.reading) < prefixReads {
		e := w.backlog[0]
		w.backlog = w.backlog[1:]
		if !bytes.HasPrefix(e.Key, w.prefix) || node.IsJournal(e.Key) || wire.IsReplyKey(e.Key) {
			continue
		}

		if w.opts.Only == nil || w.opts.Only(e.Key) {
			w.readIfStale(ctx, e)
		}
	}
}

// look reads a key if it may have something that was not told.
func (w *prefixWatch) readIfStale(ctx context.Context, e node.Entry) {
	if now := w.reading[string(e.Key)]; now != nil {
		if now.again == nil || e.Version.Newer(now.again.Version) {
			now.again = &e
		}
		return
	}
	if !w.delivered.stale(ring.Hash(e.Key), e.Version, time.Since(w.start)) {
		return
	}
	read := &prefixRead{early: w.phase == listing}
	if read.early {
		w.early++
	}
	w.reading[string(e.Key)] = read
	w.tasks.Go(func() {
		f := w.read(ctx, e.Key, read.early && w.opts.Changes)
		select {
		case w.found <- f:
		case <-ctx.Done():
		}
	})
}

// read reads a key, until that works or there is no hope.
func (w *prefixWatch) read(ctx context.Context, key []byte, bare bool) prefixResult {
	var tried failureTimer
	tried.renew(time.Now())
	for retries := 0; ; retries++ {
		f := prefixResult{key: string(key), began: time.Since(w.start)}
		f.r, f.err = w.c.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Bare: bare})
		if f.err == nil {
			return f
		}
		if permanent(f.err) {
			return f
		}

		exhausted := tried.over(time.Now())
		if exhausted {
			return f
		}

		if err := w.c.backOff(ctx, retries); err != nil {
			return f
		}
	}
}

// tell tells what a read has found, if that is new.
func (w *prefixWatch) deliver(ctx context.Context, f prefixResult) error {
	key, read := []byte(f.key), w.reading[f.key]
	delete(w.reading, f.key)
	if read.early {
		w.early--
	}
	if f.err != nil {
		return w.failed(f.err, true)
	}
	id := ring.Hash(key)
	before, known := w.delivered.get(id)
	now := deliveredVersion{version: f.r.Version, expired: f.r.Expired()}
	if f.r.Left > 0 {
		now.expiresAt = f.began + f.r.Left
	}
	sameLiveVersion := now.version == before.version && !before.expired
	fresh := now.version.Newer(before.version) || (sameLiveVersion && now.expired)
	if fresh || (sameLiveVersion && known) {
		w.delivered.put(id, now)
	}
	// The initial listing delivers nothing if the caller wants only changes, and never delivers keys that were
	// deleted before the watch began.
	alreadyAbsent := !known && !f.r.Found
	silent := read.early && (w.opts.Changes || alreadyAbsent)
	if fresh && !silent {
		if err := w.fn(key, f.r); err != nil {
			return err
		}
	}
	if read.again != nil {
		w.readIfStale(ctx, *read.again)
	}
	return nil
}

// advance goes from listing to watching, when all that the keys had at first has been looked at.
func (w *prefixWatch) advance() {
	maybeIsolated := len(w.members.byAddr) == 1 && w.members.greeting > 0
	if w.phase == listing && len(w.backlog) == 0 && !maybeIsolated && w.members.listed(w.spare) {
		w.phase = settling
	}
	if w.phase == settling && w.early == 0 {
		w.phase = watching
		if w.opts.Begun != nil {
			up, _, _ := w.members.counts()
			w.opts.Begun(up)
		}
	}
}

// check gives up when too few processes have told for too long, and enters the ring anew when none does. It goes by its
// own calls, not by the time: while the program was stopped, or fn did not return, nobody could be heard.
func (w *prefixWatch) check(ctx context.Context) error {
	up, down, why := w.members.counts()
	w.uncovered++
	switch {
	case up > 0 && down <= min(w.spare, (up+down)/2):
		w.uncovered = 0
	case w.uncovered > int(watchTimeout/prefixCheck):
		return w.failed(cmp.Or(why, error(node.ErrNoRoute)), true)
	case up == 0 && !w.entering:
		w.entering = true
		mute := slices.Collect(maps.Keys(w.members.byAddr))
		w.tasks.Go(func() {
			h, _ := w.c.enter(ctx) // if nobody is there, another time
			for _, s := range w.c.servers.some(maxGreeted) {
				if !slices.Contains(mute, h.Addr) {
					break
				}
				// Who answers first may answer first every time.
				if other, err := w.c.askHello(ctx, s.addr); err == nil {
					h = other
				}
			}
			w.entered <- h
		})
	}
	return nil
}

func (w *prefixWatch) failed(err error, retryable bool) error {
	w.report.Elapsed = time.Since(w.start)
	w.report.Retryable, w.report.Err = retryable, err
	return &w.report
}
