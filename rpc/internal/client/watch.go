package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/wire"
)

const (
	// watchTimeout is how long a watch may fail to reach an owner before the client gives up. It is much longer than a
	// failover takes.
	watchTimeout = 30 * time.Second
	// watchEstablished is how long a silent stream must have been open to count as a working watch. A server that
	// rejects the watch or cannot read the key ends the stream sooner.
	watchEstablished = 5 * time.Second
	// maxWatchAttempt is the longest that one attempt and its backoff can take. If more time has passed, the program must
	// have been suspended, for example by Ctrl-Z.
	maxWatchAttempt = 10 * time.Second
)

// failureTimer measures how long attempts have kept failing. It does not count the time for which the program was
// suspended, for example by Ctrl-Z. A program that resumes finds every deadline expired and every connection broken,
// and must retry instead of giving up.
type failureTimer struct {
	spent time.Duration
	last  time.Time // the time of the last call to renew or over
}

// renew resets the timer after a success.
func (t *failureTimer) renew(now time.Time) { *t = failureTimer{last: now} }

// over adds the time since the last call, up to maxWatchAttempt, and reports whether the total exceeds watchTimeout.
func (t *failureTimer) over(now time.Time) bool {
	t.spent += min(now.Sub(t.last), maxWatchAttempt)
	t.last = now
	return t.spent > watchTimeout
}

// Watch calls fn whenever a key changes. The version argument is the latest version that the caller has seen, or zero
// if it has seen none. If the key's current version is newer, Watch reports the current state first.
//
// A quorum has stored each result. Results arrive in version order, even across a failover. If several changes
// happen in quick succession or during a failover, the watch may skip all but the last. An expiry is reported with the
// version of the expired value. If the ring is restored from a backup, Watch reports the restored state with
// Result.Undone set, and continues from the restored version.
//
// If fn returns an error, Watch returns that error unchanged. Watch returns an *OpError when ctx ends, when the client
// is closed, or when no server has been able to watch the key for 30 seconds. To resume, call Watch again with the last
// reported version.
//
// A client supports 10,000 concurrent watches. Beyond this limit, Watch fails immediately with node.ErrTooManyWatches.
func (c *Client) Watch(ctx context.Context, key []byte, after node.Version, fn func(node.Result) error) error {
	w := watcher{c: c, key: key, after: after, fn: fn, lastAlive: time.Now()}
	w.report = OpError{Op: fmt.Sprintf("watch %q", key)}
	began := w.lastAlive
	retries := 0
	var tried failureTimer
	tried.renew(began)
	if err := c.check(ctx, &attempts{c: c, op: node.Op{Kind: node.OpGet, Key: key}, start: began, deadline: began.Add(c.cfg.Timeout)}); err != nil {
		return err
	}
	open := c.watches.Add(1)
	defer c.watches.Add(-1)
	if open > maxWatches {
		w.report.Err, w.report.Retryable = errManyWatches, true
		return &w.report
	}
	for {
		last := w.lastAlive
		err := w.follow(ctx)
		if w.lastAlive != last {
			retries = 0
			tried.renew(w.lastAlive)
		}
		w.report.Elapsed, w.report.Err = time.Since(began), err
		_, remedy := diagnose(node.OpGet, err)
		switch {
		case w.stopped != nil:
			return w.stopped
		case ctx.Err() != nil:
			w.report.Err = ctx.Err()
			return &w.report
		case c.ctx.Err() != nil:
			w.report.Err = wire.ErrClosed
			return &w.report
		case remedy == giveUp:
			w.report.Retryable = false
			return &w.report
		}

		exhausted := tried.over(time.Now())
		if exhausted {
			w.report.Retryable = true
			return &w.report
		}

		if err := c.backOff(ctx, retries); err == nil {
			retries++
		}
	}
}

// watcher is the state of one Watch call.
type watcher struct {
	c         *Client
	key       []byte
	after     node.Version // the last version that was delivered
	expired   bool         // the last result delivered was an expiry
	gone      bool         // the last result delivered had no value
	fn        func(node.Result) error
	stopped   error     // the error that fn has returned, if any
	lastAlive time.Time // when a stream was last known to be working
	report    OpError
}

// follow reports the key's changes until its current owner ends the stream or stops responding.
func (w *watcher) follow(ctx context.Context) error {
	id, err := w.c.Place(ctx, w.key)
	if err != nil {
		return err
	}
	trace, err := w.c.Lookup(ctx, id, nil)
	if err != nil {
		return err
	}
	addr := trace.Owner.Self.Addr
	w.report.attempt(addr)
	err = w.c.listen(ctx, addr, func(ctx context.Context, conn *grpc.ClientConn) error {
		if w.c.cfg.Here == nil {
			return w.receive(ctx, addr, conn)
		}
		responsive, release := w.c.probe(w.c.servers.get(addr)) // listen keeps the server in the pool
		defer release()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(responsive, cancel)()
		err := w.receive(ctx, addr, conn)
		return cmp.Or(context.Cause(responsive), err)
	})
	if w.stopped != nil {
		return w.stopped
	}
	return err
}

// listen runs a streaming call against the server at addr, on a connection for watches. The call has no deadline, but
// ends when the client is closed. listen records whether the server responded.
func (c *Client) listen(ctx context.Context, addr string, call func(ctx context.Context, conn *grpc.ClientConn) error) error {
	s, err := c.servers.acquire(addr)
	if err != nil {
		return err
	}
	defer s.release()
	conn, err := s.watches.take()
	if err != nil {
		return wire.Unreachable(addr, err.Error(), false)
	}
	defer s.watches.release(conn)
	callCtx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.ctx, cancel)()
	err = call(callCtx, conn.ClientConn)
	// Other streams can keep a connection to the wrong server open for good, because any server accepts DialRedis.
	wrong := c.reachedWrongServer(callCtx, addr, conn.ClientConn, err)
	if wrong {
		s.watches.retire(conn)
	}
	c.recordHealth(ctx, s, err)
	return err
}

// receive opens a watch stream, and passes each new result to fn until the stream ends or fn fails.
func (w *watcher) receive(ctx context.Context, addr string, conn *grpc.ClientConn) error {
	var to peer.Peer
	failed := func(err error) error { return wire.ErrorFromStatus(ctx, addr, err, to.Addr != nil) }
	stream, err := chordv1.NewKVServiceClient(conn).Watch(ctx, &chordv1.WatchRequest{Key: w.key, After: wire.VersionToProto(w.after)}, grpc.Peer(&to))
	if err != nil {
		return failed(err)
	}
	began := time.Now()
	for {
		m, err := stream.Recv()
		if err == nil || time.Since(began) > watchEstablished {
			w.lastAlive = time.Now()
		}
		if err != nil {
			return failed(err)
		}
		r, err := wire.GetResult(addr, false, m)
		if err != nil {
			return err
		}
		stillAbsent := w.gone && r.Version.IsZero()
		r.Undone = r.Undone && w.after.Newer(r.Version) && !stillAbsent
		newlyExpired := r.Version == w.after && r.Expired() && !w.expired
		if !r.Version.Newer(w.after) && !newlyExpired && !r.Undone {
			continue // a new owner can repeat a state that was already delivered, or report an older one
		}
		w.after, w.expired, w.gone = r.Version, r.Expired(), !r.Found
		w.stopped = w.fn(r)
		if w.stopped != nil {
			return nil // the error of fn must not count against the server
		}
	}
}
