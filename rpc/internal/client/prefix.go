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

	"github.com/chordkv/chord/internal/dataformat/keyspace"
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
	// prefixReads limits the number of keys that are being read, and thus the values in memory.
	prefixReads = 64
	// prefixCheck is how often a prefix watch checks that enough servers are streaming to it.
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

// prefixWatch is the state of one WatchPrefix call. Only the caller's goroutine modifies it.
type prefixWatch struct {
	c      *Client
	prefix []byte
	opts   PrefixOptions
	fn     func(key []byte, r node.Result) error
	ring   node.ClusterID
	spare  int // how many servers may be down while every acknowledged write is still on a streaming server
	start  time.Time
	report OpError

	members   members
	entering  bool            // the watch has lost all streams, and is looking for a server
	entered   chan node.Hello // the server that was found; zero if none responded
	uncovered int             // consecutive checks that found too few servers streaming
	backlog   []node.Entry    // versions that servers have reported, and that have not been examined yet
	reading   map[string]*prefixRead
	found     chan prefixResult
	delivered *deliveredVersions
	phase     prefixPhase
	early     int // reads in flight that began during the initial listing
	tasks     sync.WaitGroup
}

// prefixPhase is the progress of a prefix watch through the initial values.
type prefixPhase uint8

const (
	listing  prefixPhase = iota // the servers are still listing their existing keys
	settling                    // the lists are complete, but some of their keys are still being read
	watching                    // all initial values have been handled
)

// prefixRead is a read in flight.
type prefixRead struct {
	early bool        // the read began during the initial listing
	again *node.Entry // the newest version reported since the read began, which the read may miss
}

// prefixResult is the outcome of reading a key.
type prefixResult struct {
	key   string
	began time.Duration // when the read began, relative to the start of the watch
	r     node.Result
	err   error
}

// run is the watch's event loop.
func (w *prefixWatch) run(ctx context.Context) error {
	check := time.NewTicker(prefixCheck)
	defer check.Stop()
	for {
		var stored chan memberEvent
		if len(w.backlog) == 0 { // otherwise the streams block, which applies backpressure to the servers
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

// handleEvent processes a message or an error from a server's stream.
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

// drainBacklog starts reads for the keys in the backlog, until prefixReads reads are in flight.
func (w *prefixWatch) drainBacklog(ctx context.Context) {
	for len(w.backlog) > 0 && len(w.reading) < prefixReads {
		e := w.backlog[0]
		w.backlog = w.backlog[1:]
		if !bytes.HasPrefix(e.Key, w.prefix) || keyspace.KindOf(e.Key).Hidden() {
			continue
		}

		if w.opts.Only == nil || w.opts.Only(e.Key) {
			w.readIfStale(ctx, e)
		}
	}
}

// readIfStale starts a read of a key if its state may differ from what the watch has delivered. A key has at most one
// read in flight, which keeps its results in order.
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

// read reads a key. It retries until the read succeeds, the error is permanent, or watchTimeout has passed.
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

// deliver passes the result of a read to the caller's function, unless the watch has delivered that state before.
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

// advance moves to the next phase once the initial keys have been listed, and again once they have been read.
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

// check fails the watch if too few servers have been streaming for watchTimeout. If no server is streaming, it looks
// for a new one.
//
// It counts its own calls instead of measuring time. While the program is suspended or fn blocks, the watch cannot
// receive anything, and that time must not count against the servers.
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
			h, _ := w.c.enter(ctx) // if no server responds, a later check tries again
			for _, s := range w.c.servers.some(maxGreeted) {
				if !slices.Contains(mute, h.Addr) {
					break
				}
				// The server that responds first may always be one whose stream has failed, so ask the other servers too.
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
