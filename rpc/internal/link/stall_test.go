package link

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// lateFrom is the signal of a process that runs late from some time on.
type lateFrom struct {
	lateness.Unmeasured
	at    time.Time
	grace time.Duration
}

func (l lateFrom) Grace(string) time.Duration {
	if time.Now().Before(l.at) {
		return 0
	}
	return l.grace
}

// The connection to a peer is closed if and only if the peer sends nothing while a call waits.
func TestLiveness(t *testing.T) {
	const within = time.Second
	for _, c := range []struct {
		name    string
		blocked bool          // the peer reads nothing; the first call was abandoned, and the second is queued after it
		sent    int64         // bytes in flight
		every   time.Duration // interval at which the peer sends data; 0 disables it
		answers bool          // the peer responds to the probe
		stands  time.Duration // how long this process is paused during the probe
		grace   time.Duration // from half of the first probe on
		want    time.Duration // time until the connection is closed; 0 if it stays open
	}{
		{name: "says nothing", want: stallInterval + within},
		{name: "takes nothing", blocked: true, want: stallInterval + within},
		{name: "is sent much", sent: 1 << 20, want: stallInterval + 2*within},
		{name: "hangs under load", grace: 3 * time.Second, want: 2*(stallInterval+within) + 3*time.Second},
		{name: "answers", answers: true},
		{name: "sends a large reply", every: within},
		{name: "we stood still", stands: 5 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				here, there := net.Pipe()
				defer there.Close()
				g := newBatching()
				p := g.liveness
				counted := p.count(here)
				p.sent.Store(c.sent)
				p.within = within
				p.lateness = lateFrom{at: time.Now().Add(stallInterval + within/2), grace: c.grace}
				p.ask = func(ctx context.Context) error {
					time.Sleep(c.stands)
					if c.answers {
						_, err := there.Write([]byte("here"))
						return err
					}
					<-ctx.Done()
					return ctx.Err()
				}
				gone := make(chan struct{})
				go func() {
					defer close(gone)
					for buf, err := make([]byte, 9), error(nil); err == nil; {
						_, err = counted.Read(buf)
					}
				}()
				if c.blocked {
					ctx, cancel := context.WithTimeout(t.Context(), stallInterval/2)
					defer cancel()
					<-g.start(ctx, 1, 1)
					time.Sleep(time.Minute)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				began := time.Now()
				waits := g.start(ctx, 1, 1)
				if !c.blocked {
					<-(<-g.streams).out
				}
				if c.every != 0 {
					for range 9 {
						time.Sleep(c.every)
						if _, err := there.Write([]byte("part")); err != nil {
							t.Fatal(err)
						}
					}
				}
				select {
				case <-gone:
					if took := time.Since(began); took != c.want {
						t.Errorf("the connection was closed after %v, want %v", took, c.want)
					}
				case <-waits:
					if c.want != 0 {
						t.Errorf("the connection is open after 10 s without a byte, want it closed after %v", c.want)
					}
				}
				g.Close()
				_ = here.Close()
				<-gone
			})
		})
	}
}

// Calls wait only briefly for a new connection to a stalled peer.
func TestSilentPeer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		g := newBatching()
		defer g.Close()
		g.open = func(ctx context.Context) (batchStream[*wire.OpCall, *wire.OpReply], error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		g.liveness.silent.Store(true)
		began := time.Now()
		if err := <-g.start(t.Context(), 1, 1); !errors.Is(err, ErrStalled) || !errors.Is(err, wire.ErrNotSent) || !errors.Is(err, node.ErrUnreachable) {
			t.Errorf("got %v", err)
		}
		if took := time.Since(began); took != stallInterval {
			t.Errorf("it took %v, want %v", took, stallInterval)
		}
	})
}
