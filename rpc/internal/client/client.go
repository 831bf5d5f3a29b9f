package client

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chordkv/chord/internal/base/inflight"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/contract/retry"
	"github.com/chordkv/chord/internal/live"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// Client is the low-level client of a ring. It first connects to any server. It learns from the responses which server
// owns which key range, and then sends operations directly to the owners. The client keeps working even if the servers
// listed in its configuration fail.
//
// A Client is safe for concurrent use. Concurrent operations share one stream per server. The methods return errors of
// type *OpError.
type Client struct {
	cfg     ClientConfig
	servers *serverPool
	table   *arcTable
	budget  *retryBudget
	clock   ringClock
	writes  inflight.Window // of DoAll

	scanReads   *semaphore.Weighted // see maxScanReads
	laterRanges *semaphore.Weighted // see maxLaterRanges

	home      home
	refresher refresher
	lateness  lateness.Signal
	timers    *live.Runtime // of lateness

	hello    atomic.Pointer[node.Hello] // nil until a server has answered
	watches  atomic.Int64               // number of open watches
	searches atomic.Int32               // see maxSearches
	gaveUp   atomic.Pointer[time.Time]  // when enter last ran out of time; nil if it never has

	nearReads  atomic.Int64 // see noteNearRead
	shortCalls atomic.Int32 // see UseOneConnection

	ctx         context.Context // ends with Close
	cancel      context.CancelFunc
	closeOnce   sync.Once
	closeErr    error
	tasks       sync.WaitGroup
	readsOwners atomic.Bool   // see prepareMany
	ownersRead  chan struct{} // closed when that has ended

	mu         sync.Mutex  // guards helloRound, and ensures that no task starts after Close
	helloRound *helloRound // the round in flight, or nil
}

// NewClient returns a client that connects on first use. It returns an error if cfg.Validate fails.
func NewClient(cfg ClientConfig) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("client: %w", err)
	}
	timers := live.New()
	late := lazyLateness{signal: sync.OnceValue(func() *load.Lateness {
		return load.WatchLateness(timers, func(time.Duration) {}) // no server waits for a client
	})}
	servers, err := newServerPool(cfg, crowdLateness{late})
	if err != nil {
		timers.Close()
		return nil, fmt.Errorf("client: %w", err)
	}
	c := &Client{
		cfg: cfg, servers: servers, table: newArcTable(cfg.MaxArcs), budget: newRetryBudget(cfg, time.Now()),
		timers: timers, lateness: late, ownersRead: make(chan struct{}),
		scanReads: semaphore.NewWeighted(maxScanReads), laterRanges: semaphore.NewWeighted(maxLaterRanges),
	}
	c.refresher.wake, c.refresher.next = make(chan struct{}, 1), make(chan struct{})
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// Close closes all connections and fails the operations in flight. The outcome of an interrupted write is unknown.
func (c *Client) Close() error {
	c.closeOnce.Do(func() {
		c.mu.Lock()
		c.cancel()
		c.mu.Unlock()
		c.closeErr = c.servers.close()
		c.tasks.Wait()
		c.timers.Close()
	})
	return c.closeErr
}

// spawn runs f in the background, unless the client is closed.
func (c *Client) spawn(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() == nil {
		c.tasks.Go(f)
	}
}

// Silent returns the configured servers that appear to be down: the addresses in ClientConfig.Servers that did not
// respond to the most recent RPC sent to them.
func (c *Client) Silent() (addrs []string) {
	list := c.servers.snap.Load()
	for _, s := range list.all[:list.configured] {
		if s.failures.Load() > 0 {
			addrs = append(addrs, s.addr)
		}
	}
	return addrs
}

// Get reads a key. Result.Found reports whether the key exists.
func (c *Client) Get(ctx context.Context, key []byte, level node.Level) (node.Result, error) {
	return c.Do(ctx, node.Op{Kind: node.OpGet, Key: key, Level: level})
}

// Put sets the value of a key. It retries with the same request ID until the outcome is known or the timeout expires.
func (c *Client) Put(ctx context.Context, key, value []byte, level node.Level) (node.Result, error) {
	return c.Do(ctx, node.Op{Kind: node.OpPut, Key: key, Value: value, Level: level, Request: NewRequestID()})
}

// PutFor is like Put, but the key expires after ttl. To give other writes a TTL, set Op.TTL and call Do.
func (c *Client) PutFor(ctx context.Context, key, value []byte, ttl time.Duration, level node.Level) (node.Result, error) {
	return c.Do(ctx, node.Op{Kind: node.OpPut, Key: key, Value: value, TTL: ttl, Level: level, Request: NewRequestID()})
}

// Touch sets the TTL of a key without changing its value. A ttl of node.Forever clears the expiry. If the key does not
// exist, Touch returns a *node.ConditionError.
//
// Touch retries like Put. The TTL is counted from the first attempt that took effect.
func (c *Client) Touch(ctx context.Context, key []byte, ttl time.Duration, level node.Level) (node.Result, error) {
	return c.Do(ctx, node.Op{Kind: node.OpTouch, Key: key, TTL: ttl, Level: level, Request: NewRequestID()})
}

// Delete removes a key. A missing key is not an error: Result.Found reports whether the key existed. Delete retries
// like Put.
func (c *Client) Delete(ctx context.Context, key []byte, level node.Level) (node.Result, error) {
	return c.Do(ctx, node.Op{Kind: node.OpDelete, Key: key, Level: level, Request: NewRequestID()})
}

// NewRequestID returns a random request ID. A write that is retried with the same ID takes effect at most once.
func NewRequestID() (id node.RequestID) {
	rand.Read(id[:]) // never fails
	return id
}

// Do executes an operation. If the operation's condition does not hold, the error wraps a *node.ConditionError. The
// caller may reuse op.Key and op.Value once Do has returned.
//
// If a write has a request ID, Do retries it and returns the result of the attempt that took effect. If a write has no
// request ID, Do stops retrying as soon as an attempt may have been applied. Do sets op.Deadline and op.Issued
// itself, so that no attempt begins more than a second after Do has timed out.
func (c *Client) Do(ctx context.Context, op node.Op) (node.Result, error) {
	if c.isBulkWrite(ctx, &op) {
		return c.doBulkWrite(ctx, op)
	}
	return c.do(ctx, op)
}

func (c *Client) do(ctx context.Context, op node.Op) (node.Result, error) {
	a := attempts{c: c, op: op, start: time.Now(), failures: retry.Attempts{StayUnknown: true}}
	a.resetDeadline(ctx, a.start)
	if err := c.check(ctx, &a); err != nil {
		return node.Result{}, err
	}
	if waited := c.prepareMany(ctx, &op); waited {
		a.start = time.Now()
		a.resetDeadline(ctx, a.start)
	}
	return a.run(ctx)
}

// check rejects an operation that no server would accept, before anything is sent. It needs the ring's limits, which
// the first call fetches with a Hello. It also computes the key's ring position.
func (c *Client) check(ctx context.Context, a *attempts) error {
	if err := c.ctx.Err(); err != nil {
		return a.failed(wire.ErrClosed, false)
	}
	hello := c.hello.Load()
	if hello == nil {
		ctx, cancel := context.WithDeadline(ctx, a.deadline)
		defer cancel()
		h, err := c.Hello(ctx)
		if err != nil {
			return a.neverSent(err)
		}
		hello = &h
	}
	bad := func(format string, args ...any) error {
		return a.failed(fmt.Errorf("%w: %s", node.ErrInvalid, fmt.Sprintf(format, args...)), false)
	}
	switch op := a.op; {
	case op.Kind < node.OpGet || op.Kind > node.OpProgram:
		return bad("operation %d", op.Kind)
	case op.Level > node.LevelAll:
		return bad("consistency level %d", op.Level)
	case len(op.Key) == 0:
		return bad("the key is empty")
	}
	err := checkSize(&a.op, hello)
	if err != nil && limitsMayRise(hello) {
		err = checkSize(&a.op, c.refreshLimits(ctx, a.deadline, hello))
	}
	if err != nil {
		return a.failed(err, false)
	}
	if err := a.op.CheckExpiry(a.start); err != nil {
		return a.failed(err, false)
	}
	if hello.Placement != ring.Unplaced {
		a.id = hello.Placement.Of(a.op.Key)
	}
	return nil
}

// Place returns the position of a key on the ring, for use with Lookup.
func (c *Client) Place(ctx context.Context, key []byte) (ring.ID, error) {
	hello, err := c.Hello(ctx)
	if err == nil && hello.Placement == ring.Unplaced {
		err = &OpError{Op: "place " + quoteKey(key), Attempted: []string{hello.Addr}, Attempts: 1, Retryable: true, Err: node.ErrNotReady}
	}
	if err != nil {
		return ring.ID{}, err
	}
	return hello.Placement.Of(key), nil
}

// helloRound is one attempt to obtain a Hello. Concurrent callers of Client.Hello share it.
type helloRound struct {
	done  chan struct{}
	hello node.Hello
	err   error
}

// Hello returns the description of the first server that responds. The result is cached until the client detects that
// its servers belong to a new ring.
func (c *Client) Hello(ctx context.Context) (node.Hello, error) {
	if h := c.hello.Load(); h != nil {
		return *h, nil
	}
	start := time.Now()
	c.mu.Lock()
	round := c.helloRound
	if round == nil && c.ctx.Err() == nil {
		round = &helloRound{done: make(chan struct{})}
		c.helloRound = round
		c.tasks.Go(func() { c.greet(round) })
	}
	c.mu.Unlock()
	if round == nil {
		return node.Hello{}, &OpError{Op: "hello", Err: wire.ErrClosed}
	}
	select {
	case <-round.done:
		return round.hello, round.err
	case <-ctx.Done():
		e := &OpError{Op: "hello", Elapsed: time.Since(start), Retryable: true, Err: fmt.Errorf("no response in time: %w", ctx.Err())}
		for _, s := range c.servers.some(maxGreeted) {
			e.attempt(s.addr)
		}
		return node.Hello{}, e
	}
}

// greet runs a helloRound, and caches its result.
func (c *Client) greet(round *helloRound) {
	round.hello, round.err = c.enter(c.ctx)
	if h := round.hello; round.err == nil && h.Placement != ring.Unplaced { // an Unplaced server has not joined a ring yet
		c.hello.Store(&h)
	}
	c.mu.Lock()
	c.helloRound = nil
	c.mu.Unlock()
	close(round.done)
	if round.err == nil {
		c.discover(c.ctx, round.hello)
	}
}

const (
	// maxGreeted limits the number of servers that are sent a Hello concurrently.
	maxGreeted = 8
	// enterRounds is how many times all servers are tried before the client concludes that none is reachable. A server
	// that is restarting gets another chance, and a user who has mistyped an address still gets a prompt error.
	enterRounds = 3
)

// enter returns the first response to a Hello that it sends to several servers concurrently. It gives up after
// enterRounds rounds, or shortly before Timeout. A round does not count while a server has accepted the connection and
// is merely slow, because gRPC fails calls at once after a single handshake has timed out.
func (c *Client) enter(ctx context.Context) (node.Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timeout)
	defer cancel()
	// Retries end before the operation's own deadline, so that it reports why no server responded instead of a timeout.
	margin := c.cfg.Timeout / 10
	retrying, stop := context.WithTimeout(ctx, c.cfg.Timeout-margin)
	defer stop()
	// Some operations ask again as soon as their first Hello has failed, and must not wait twice.
	last := c.gaveUp.Load()
	waits := last == nil || time.Since(*last) > margin
	e := &OpError{Op: "hello"}
	start := time.Now()
	for round, counted := 0, 0; counted < enterRounds; round++ {
		if round > 0 {
			if err := c.backOff(retrying, round); err != nil {
				now := time.Now()
				c.gaveUp.Store(&now)
				break
			}
		}
		own, _ := c.servers.cluster.Cluster()
		h, err := c.ask(ctx, e)
		if err == nil {
			return h, nil
		}
		e.Err = err
		if !waits || !slices.ContainsFunc(c.servers.snap.Load().all, func(s *server) bool { return s.conn.AwaitsHandshake() }) {
			counted++
		}
		if errors.Is(err, wire.ErrWrongCluster) && counted < enterRounds {
			c.awaitReplacement(ctx, own)
		}
	}
	e.Elapsed = time.Since(start)
	e.Retryable = !errors.Is(e.Err, wire.ErrClosed)
	return node.Hello{}, e
}

// ask performs one round of enter, and records its attempts in e.
func (c *Client) ask(ctx context.Context, e *OpError) (node.Hello, error) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := c.servers.some(maxGreeted)
	hellos, errs := make([]node.Hello, len(servers)), make([]error, len(servers))
	answers := make(chan int, len(servers))
	for i, s := range servers {
		e.attempt(s.addr)
		tasks.Go(func() {
			errs[i] = c.awaitName(ctx, s.addr)
			if errs[i] == nil {
				hellos[i], errs[i] = c.askHello(ctx, s.addr)
			}
			answers <- i
		})
	}
	done := make([]bool, len(servers))
	for range servers {
		i := <-answers
		done[i] = true
		if errs[i] == nil {
			if c.home.enabled.Load() {
				awaitEarlier(i, done, answers)
			}
			return hellos[i], nil
		}
	}
	return node.Hello{}, errors.Join(errs...)
}

// discover adds the successors of the server that sent h to the pool, so that the client can still reach the ring if
// all configured servers fail.
func (c *Client) discover(ctx context.Context, h node.Hello) {
	for _, n := range h.Nodes[:min(1, len(h.Nodes))] {
		view, err := c.askNeighbors(ctx, n)
		if err != nil {
			return
		}
		for _, r := range view.Succs {
			c.learnSpare(r.Addr)
		}
	}
}

// backOff waits before retry number n, counted from 0. It returns an error if ctx ends or the client is closed first.
func (c *Client) backOff(ctx context.Context, n int) error {
	return c.pause(ctx, backoff(c.cfg.BackoffMin, c.cfg.BackoffMax, n))
}

// pause waits for d. It returns an error if ctx ends or the client is closed first.
func (c *Client) pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-c.ctx.Done():
		return wire.ErrClosed
	}
}
