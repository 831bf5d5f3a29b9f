package link

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/testutil/raced"
)

// excuses is a signal that remembers the last grace that it has been told of.
type excuses struct {
	lateness.Unmeasured
	own, heard atomic.Int64
	widespread atomic.Bool
}

func (e *excuses) Widespread() bool { return e.widespread.Load() }

func (e *excuses) Hear(_ string, grace time.Duration) { e.heard.Store(int64(grace)) }

func (e *excuses) Grace(peer string) time.Duration {
	if peer == "" {
		return time.Duration(e.own.Load())
	}
	return time.Duration(max(e.own.Load(), e.heard.Load()))
}

// Only handshakes that compete for a late server's CPU time make other attempts wait. Otherwise, as in a partition,
// no peer gets more grace than the server's lateness explains.
func TestAttemptsTakeTurns(t *testing.T) {
	const attempts, each = 5 * maxAttempts, 500 * time.Millisecond
	for name, test := range map[string]struct {
		own, want   time.Duration
		partitioned bool
	}{
		"late":                       {time.Second, 5 * each, false},
		"punctual":                   {0, 2*minTurn + each, false},
		"punctual, partitioned":      {0, 2*minTurn + each, true},
		"slightly late, partitioned": {10 * time.Millisecond, 2*minTurn + each, true},
		"late, partitioned":          {time.Second, 4*minTurn + each, true},
	} {
		raced.Bubble(t, func(t *testing.T) {
			turns, began := NewTurns(), time.Now()
			var all sync.WaitGroup
			for range attempts {
				signal := new(excuses)
				signal.own.Store(int64(test.own))
				p := &liveness{addr: "peer", lateness: signal, turns: turns, dial: func(context.Context, string) (net.Conn, error) {
					if waited := time.Since(began); waited > 2*minTurn && signal.Grace("peer") < waited {
						t.Errorf("%s: after a wait of %v, the peer has a grace of only %v", name, waited, signal.Grace("peer"))
					}
					if test.partitioned {
						time.Sleep(each)
						return nil, io.EOF
					}
					conn, _ := net.Pipe()
					return conn, nil
				}}
				all.Go(func() {
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					if _, err := p.connectFor(ctx, "peer", keepaliveTimeout); err == nil {
						time.Sleep(each) // the handshake
					}
					if got := signal.Grace("peer"); (test.partitioned || test.own == 0) && got != test.own {
						t.Errorf("%s: the peer has a grace of %v, want %v", name, got, test.own)
					}
				})
			}
			all.Wait()
			if took := time.Since(began); took != test.want {
				t.Errorf("%s: the attempts took %v, want %v", name, took, test.want)
			}
		})
	}
}

// socketLike is a pipe that reports its own closing as a socket does.
type socketLike struct{ net.Conn }

func (c socketLike) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = net.ErrClosed
	}
	return n, err
}

// pipeTo connects to a peer that discards what it receives. It returns both ends, and the error that ends the reads.
func pipeTo(ctx context.Context, t *testing.T, grace time.Duration) (here, there net.Conn, ended chan error) {
	signal := new(excuses)
	signal.own.Store(int64(grace))
	raw, there := net.Pipe()
	t.Cleanup(func() { _ = there.Close() })
	p := &liveness{addr: "peer", lateness: signal, turns: NewTurns(), dial: func(context.Context, string) (net.Conn, error) { return socketLike{raw}, nil }}
	p.ask = func(context.Context) error { return nil }
	here, err := p.connect(ctx, "peer")
	if err != nil {
		t.Fatal(err)
	}
	ended = make(chan error, 1)
	go func() { _, _ = io.Copy(io.Discard, there) }()
	go func() {
		_, err := io.Copy(io.Discard, here)
		ended <- err
	}()
	return here, there, ended
}

// wantReset checks that the connection is reset for a reason, and within one stallInterval of the given time.
func wantReset(t *testing.T, ended chan error, reason error, after time.Duration) {
	t.Helper()
	began := time.Now()
	select {
	case err := <-ended:
		if !errors.Is(err, reason) {
			t.Errorf("got %v, want %v", err, reason)
		}
	case <-time.After(time.Minute):
	}
	if took := time.Since(began); (took - after).Abs() > stallInterval {
		t.Errorf("the connection lasted another %v, want %v", took, after)
	}
}

func TestHandshakeEndsOnlyBySilence(t *testing.T) {
	for _, grace := range []time.Duration{0, 3 * time.Second} {
		raced.Bubble(t, func(t *testing.T) {
			_, there, ended := pipeTo(t.Context(), t, grace)
			time.Sleep(stallInterval / 2)
			if _, err := there.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			wantReset(t, ended, errSilentHandshake, connectTimeout+grace)
		})
	}
	raced.Bubble(t, func(t *testing.T) {
		_, there, _ := pipeTo(t.Context(), t, 0)
		for step := range 8 {
			time.Sleep(connectTimeout * 3 / 4)
			if _, err := there.Write([]byte("more")); errors.Is(err, io.ErrClosedPipe) {
				t.Fatalf("the handshake was given up in step %d", step)
			}
		}
	})
}

func TestHandshakeWaitsWhileManyRunLate(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		here, _, ended := pipeTo(t.Context(), t, 0)
		signal := here.(*pingedConn).liveness.lateness.(*excuses)
		signal.widespread.Store(true)
		time.AfterFunc(20*time.Second, func() { signal.widespread.Store(false) })
		wantReset(t, ended, errSilentHandshake, 20*time.Second)
	})
}

func TestKeepaliveAddsTheGrace(t *testing.T) {
	for _, grace := range []time.Duration{0, 3 * time.Second} {
		raced.Bubble(t, func(t *testing.T) {
			handshake, complete := context.WithCancel(t.Context())
			here, there, ended := pipeTo(handshake, t, grace)
			complete()
			ping := func() {
				time.Sleep(time.Minute)
				if _, err := here.Write([]byte("ping")); err != nil {
					t.Fatal(err)
				}
			}
			ping()
			time.Sleep(keepaliveTimeout + grace - time.Millisecond)
			if _, err := there.Write([]byte("pong")); err != nil {
				t.Fatalf("with a grace of %v, the response came too late: %v", grace, err)
			}
			ping()
			wantReset(t, ended, errNoKeepalive, keepaliveTimeout+grace)
		})
	}
}
