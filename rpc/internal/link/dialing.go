package link

import (
	"context"
	"errors"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/rpc/internal/rawio"
)

// A handshake costs as much CPU time as hundreds of calls. A server that is short of CPU and begins a hundred of them
// finishes none in time, stops answering its peers meanwhile, and then begins them all again. Attempts to connect
// therefore take turns, and an attempt is given up only if the peer is silent. Attempts that merely wait for the
// network, as in a partition, must not hold up others, because the wait for a turn delays failure detection.
//
// An attempt lasts until its context ends. gRPC cancels that context as soon as the handshake is complete.

const (
	// maxAttempts is the number of turns.
	maxAttempts = 8
	// An attempt keeps its turn for minTurn, and up to maxTurn while the server runs late.
	minTurn, maxTurn = 25 * time.Millisecond, time.Second
	// queuedGraceFactor multiplies the wait for a turn. The grace is renewed only whenever that wait has doubled, and must
	// also cover the handshake that follows.
	queuedGraceFactor = 4
	// slowHandshake is the duration from which a handshake that makes progress earns the peer grace.
	slowHandshake = time.Second
	// MaxAttemptTime limits an attempt that keeps waiting for a turn or making progress.
	MaxAttemptTime = 30 * time.Second
)

// errSilentHandshake is the error of a connection that was closed because its handshake made no progress.
var errSilentHandshake = errors.New("the server accepted the connection, but did not respond")

// Turns limits the attempts to connect that several links make at once.
type Turns chan struct{}

// NewTurns returns Turns that are all free.
func NewTurns() Turns { return make(Turns, maxAttempts) }

// ConnectInTurns makes each attempt of the link wait for a turn. Call it before the first call, and only if the link
// was dialed with the options of WithGrace.
func (l *Link) ConnectInTurns(t Turns) { l.liveness.turns = t }

// handshake is an attempt to connect that the peer has accepted.
type handshake struct {
	attempt context.Context
	conn    *countedConn
}

// AwaitsHandshake reports whether the peer has accepted the latest connection, and has neither completed its handshake
// nor broken it off. A server that is busy or paused does that.
func (l *Link) AwaitsHandshake() bool {
	h := l.liveness.handshake.Load()
	if h == nil {
		return false
	}
	if reason := h.conn.dead.Load(); reason != nil && errors.Is(*reason, errSilentHandshake) {
		return true
	}
	return !errors.Is(h.attempt.Err(), context.Canceled)
}

// connect opens a tracked connection for gRPC.
func (p *liveness) connect(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := p.attempt(ctx, addr, keepaliveTimeout)
	if err != nil {
		p.handshake.Store(nil)
		return nil, err
	}
	p.handshake.Store(&handshake{attempt: ctx, conn: conn})
	if p.turns == nil { // gRPC times the pings
		return conn, nil
	}
	return newPingedConn(conn), nil
}

// attempt is like connectFor, but closes the connection if the peer falls silent before ctx ends.
func (p *liveness) attempt(ctx context.Context, addr string, unacknowledged time.Duration) (*countedConn, error) {
	conn, err := p.connectFor(ctx, addr, unacknowledged)
	if err == nil {
		go p.watchHandshake(ctx, conn)
	}
	return conn, err
}

// connectFor opens a tracked connection that breaks when written data stays unacknowledged for the given time.
func (p *liveness) connectFor(ctx context.Context, addr string, unacknowledged time.Duration) (*countedConn, error) {
	var connected atomic.Bool
	if p.turns != nil {
		if taken := p.awaitTurn(ctx); taken {
			go p.holdTurn(ctx, &connected)
		} else if ctx.Err() != nil {
			return nil, ctx.Err()
		}
	}
	dial := p.dial
	if dial == nil {
		dial = connect
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout+p.lateness.Grace(p.addr))
	defer cancel()
	conn, err := dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	connected.Store(true)
	if err := LimitUnacknowledged(conn, unacknowledged); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return p.count(rawio.Wrap(conn)), nil
}

// awaitTurn takes a turn, in order of arrival. The peer has not been asked anything yet, so it gets grace meanwhile. The
// wait ends without a turn if ctx ends, or if the server proves to have CPU time to spare.
func (p *liveness) awaitTurn(ctx context.Context) (taken bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		for began, pause := time.Now(), 2*minTurn; ; pause = min(time.Since(began), maxTurn) {
			late := oversleeps(ctx, pause)
			if ctx.Err() != nil || !late && p.lateness.Grace("") < lateness.MinWarning {
				return
			}
			p.excuse(queuedGraceFactor * time.Since(began))
		}
	}()
	select {
	case p.turns <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// holdTurn frees a turn when its attempt has ended, or no longer competes for the server's CPU time.
func (p *liveness) holdTurn(ctx context.Context, connected *atomic.Bool) {
	defer func() { <-p.turns }()
	for end := time.Now().Add(maxTurn); ctx.Err() == nil && time.Now().Before(end); {
		late := oversleeps(ctx, minTurn)
		if !late && (!connected.Load() || p.lateness.Grace("") == 0) {
			return
		}
	}
}

// oversleeps waits for d, and reports whether the server was short of CPU time at the end.
func oversleeps(ctx context.Context, d time.Duration) bool {
	began := time.Now()
	if sleep(ctx, d) {
		runtime.Gosched() // a timer's goroutine would otherwise run ahead of the handshakes
	}
	return time.Since(began) >= d+minTurn
}

// watchHandshake resets conn if nothing arrives on it for connectTimeout before ctx ends. It counts intervals instead of
// reading the clock, so that a pause of this process does not count against the peer.
//
// While many servers run late, it keeps waiting. The peer's kernel has accepted the connection, and the peer would do the
// work of an abandoned handshake anyway, before that of the next one.
func (p *liveness) watchHandshake(ctx context.Context, conn *countedConn) {
	var took, silence time.Duration
	for seen := int64(0); sleep(ctx, stallInterval); {
		took += stallInterval
		silence += stallInterval
		if reads := conn.reads.Load(); reads != seen {
			seen, silence = reads, 0
			if took >= slowHandshake {
				p.excuse(took)
			}
		} else if silence >= connectTimeout+p.lateness.Grace(p.addr) && !p.lateness.Widespread() {
			conn.reset(errSilentHandshake)
			return
		}
	}
}

// excuse makes all failure detectors give the peer at least the given grace for a few seconds.
func (p *liveness) excuse(grace time.Duration) {
	if grace > p.lateness.Grace(p.addr) {
		p.lateness.Hear(p.addr, grace)
	}
}

// sleep waits for d. It reports false if ctx has ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
