package rpc_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// telling makes all processes of a ring tell those who watch the versions that next gives, by how often somebody has
// begun to, and then break the stream.
func (r *fakeRing) telling(next func(begun int, after uint64) (times []uint64)) {
	begun := 0
	watch := func(m *chordv1.WatchRequest, stream grpc.ServerStreamingServer[chordv1.GetResponse]) error {
		r.mu.Lock()
		times := next(begun, m.GetAfter().GetTime())
		begun++
		r.mu.Unlock()
		for _, at := range times {
			if at == 0 { // for ever
				<-stream.Context().Done()
				return nil
			}
			if err := stream.Send(&chordv1.GetResponse{Found: true, Version: versionMessage(node.Version{Time: at, Origin: 1})}); err != nil {
				return err
			}
		}
		return errors.New("broken")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.members {
		p.watch = watch
	}
}

// A watch goes on at whoever owns the key after a stream has broken, behind what was told, and nothing is told twice or
// out of order.
func TestClientWatch(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		c := r.client(nil)
		var asked []uint64
		r.telling(func(begun int, after uint64) []uint64 {
			asked = append(asked, after)
			return [][]uint64{{5, 7}, {}, {3, 7, 9}, {6, 9, 12, 0}}[begun]
		})
		enough := errors.New("enough")
		var told []uint64
		err := c.Watch(t.Context(), []byte("k"), node.Version{Time: 2, Origin: 1}, func(result node.Result) error {
			if told = append(told, result.Version.Time); len(told) == 4 {
				return enough
			}
			return nil
		})
		if err != enough {
			t.Errorf("got %v, want the error of who watches, as it is", err)
		}
		if want := []uint64{5, 7, 9, 12}; !slices.Equal(told, want) {
			t.Errorf("told %d, want %d", told, want)
		}
		if want := []uint64{2, 7, 7, 9}; !slices.Equal(asked, want) {
			t.Errorf("asked for what is newer than %d, want %d", asked, want)
		}
	})
}

// A server's own silent watch stays at a healthy owner, and leaves a hung one without waiting for gRPC's keepalive.
func TestClientWatchLeavesAHungOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		r := newFakeRing(t, 3)
		key := []byte("k")
		owner := look(r, func() *fakeProcess { return r.group(ring.Hash(key))[0] })
		r.telling(func(begun int, _ uint64) []uint64 { return []uint64{uint64(begun + 1), 0} })
		const quiet = 20 * time.Second
		time.AfterFunc(quiet, func() { owner.hung.Store(true) })
		ctx, cancel := context.WithTimeout(t.Context(), quiet+10*time.Second)
		defer cancel()
		moved := errors.New("moved")
		inServer := func(cfg *rpc.ClientConfig) { cfg.Here = &rpc.Here{Addr: "127.0.0.1:1"} } // which is never dialed
		err := r.client(inServer, r.all()...).Watch(ctx, key, node.Version{}, func(result node.Result) error {
			if result.Version.Time > 1 {
				return moved
			}
			return nil
		})
		if err != moved || !owner.hung.Load() {
			t.Errorf("got %v with hung=%v, want a second stream after the owner has hung", err, owner.hung.Load())
		}
	})
}

// What ends a watch, and with which error.
func TestClientWatchEnds(t *testing.T) {
	for name, test := range map[string]struct {
		key  string
		end  func(c *rpc.Client, cancel context.CancelFunc)
		want error
	}{
		"context":  {"k", func(_ *rpc.Client, cancel context.CancelFunc) { cancel() }, context.Canceled},
		"close":    {"k", func(c *rpc.Client, _ context.CancelFunc) { _ = c.Close() }, rpc.ErrClosed},
		"bad key":  {"", nil, node.ErrInvalid},
		"long key": {fmt.Sprintf("%2000d", 1), nil, node.ErrInvalid},
	} {
		runBubble(t, name, func(t *testing.T) {
			r := newFakeRing(t, 3)
			r.telling(func(int, uint64) []uint64 { return []uint64{5, 0} })
			c := r.client(nil)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			err := c.Watch(ctx, []byte(test.key), node.Version{}, func(node.Result) error {
				go func() {
					time.Sleep(10 * time.Millisecond)
					test.end(c, cancel)
				}()
				return nil
			})
			var failed *rpc.OpError
			if !errors.Is(err, test.want) || !errors.As(err, &failed) {
				t.Errorf("got %v, want %v in an OpError", err, test.want)
			}
		})
	}
}

// pipes is a listener whose connections have no buffer, so a write blocks until the other end has read it.
type pipes struct {
	conns chan net.Conn
	ended chan struct{}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.ended:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	close(p.ended)
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }

func (p *pipes) dial(ctx context.Context, _ string) (net.Conn, error) {
	here, there := net.Pipe()
	select {
	case p.conns <- there:
		return here, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// A watch gives up after half a minute in which owners answer but cannot read the key, and asks the more rarely the
// longer that lasts.
func TestClientWatchOfAKeyThatCannotBeRead(t *testing.T) {
	bubble(t, func(t *testing.T) {
		lis := &pipes{conns: make(chan net.Conn), ended: make(chan struct{})}
		asked := 0
		proc := &stub{watch: func(context.Context, []byte, node.Version, func(node.Result) error) error {
			asked++
			return node.ErrConsistency
		}}
		proc.alone(lis.Addr().String())
		serveOn(t, lis, proc, rpc.ServerOptions{})
		cfg := rpc.DefaultClientConfig(lis.Addr().String())
		cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(lis.dial)}
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		began := time.Now()
		err = c.Watch(ctx, []byte("k"), node.Version{}, func(node.Result) error { return nil })
		if !errors.Is(err, node.ErrConsistency) {
			t.Errorf("after %v: got %v, want that too few replicas answered", time.Since(began), err)
		}
		if asked > 300 {
			t.Errorf("it was asked %d times in %v", asked, time.Since(began))
		}
	})
}
