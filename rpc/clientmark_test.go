package rpc_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// counting is a process that counts operations and says that owner has all keys.
func counting(n *atomic.Int32, owner ring.Ref) *stub {
	execute := func(context.Context, node.Op) (node.Result, error) {
		n.Add(1)
		return node.Result{Owner: owner, Arc: ring.Arc{After: owner.ID, Through: owner.ID}}, nil
	}
	return &stub{do: execute, serve: execute}
}

// TestClientStaysInItsRing: a ring is reached by way of a tunnel, and the addresses that its processes have of each
// other lead to another ring here. Nothing is read there, nor written.
func TestClientStaysInItsRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var astray, served atomic.Int32
		here := serve(t, counting(&astray, ring.Ref{}), rpc.ServerOptions{})
		here.local.SetCluster(rpc.ClusterID{1})
		lis := listen(t, "127.0.0.1:0")
		local := newLocal(2, here.addr)
		local.SetCluster(rpc.ClusterID{2})
		serveAs(t, lis, local, counting(&served, ring.Ref{ID: local.Identity.Nodes()[0], Addr: here.addr}), rpc.ServerOptions{})
		c, err := rpc.NewClient(rpc.DefaultClientConfig(lis.Addr().String()))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		const puts = 20
		put := func() {
			t.Helper()
			for i := range puts {
				if _, err := c.Put(t.Context(), key(i), nil, node.LevelQuorum); err != nil {
					t.Fatal(err)
				}
			}
		}
		if _, err := c.Lookup(t.Context(), ring.ID{1}, nil); err == nil {
			t.Error("a lookup was answered by another ring")
		}
		put()
		if astray.Load() != 0 || served.Load() != puts {
			t.Errorf("%d of %d writes went to another ring, %d to the expected ring", astray.Load(), puts, served.Load())
		}
	})
}

// TestWatchStaysInItsRing is the same for the watch of a prefix, for which the client listens to every process that one
// names.
func TestWatchStaysInItsRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		listening := func(count *atomic.Int32, around ...string) *stub {
			return &stub{prefixes: func(ctx context.Context, _ []byte, tell func(node.Stored) error) error {
				count.Add(1)
				if err := tell(node.Stored{Listed: true, Around: around}); err != nil {
					return err
				}
				<-ctx.Done()
				return ctx.Err()
			}}
		}
		var astray, heard atomic.Int32
		here := serve(t, listening(&astray), rpc.ServerOptions{})
		here.local.SetCluster(rpc.ClusterID{1})
		lis := listen(t, "127.0.0.1:0")
		local := newLocal(2, lis.Addr().String())
		local.SetCluster(rpc.ClusterID{2})
		serveAs(t, lis, local, listening(&heard, local.Addr, here.addr), rpc.ServerOptions{})
		c, err := rpc.NewClient(rpc.DefaultClientConfig(local.Addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ended := make(chan error, 1)
		ctx, cancel := context.WithCancel(t.Context())
		defer func() { cancel(); <-ended }()
		begun := make(chan struct{})
		opts := rpc.PrefixOptions{Begun: func(int) { close(begun) }}
		go func() { ended <- c.WatchPrefix(ctx, nil, opts, func([]byte, node.Result) error { return nil }) }()
		<-begun // all of whom it knows have told what they have, or refused
		if heard.Load() != 1 || astray.Load() != 0 {
			t.Errorf("watching %d servers of another ring and %d of the expected ring", astray.Load(), heard.Load())
		}
	})
}

// TestClientFollowsToNewRing: a ring is replaced by a new one at the same addresses. A client that goes on finds that
// out, and goes to the owners there as before.
func TestClientFollowsToNewRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var direct, old, entered atomic.Int32
		lis := listen(t, "127.0.0.1:0")
		owner := ring.Ref{ID: ring.ID{1}, Addr: lis.Addr().String()}
		first := rpc.NewServer(newLocal(2, owner.Addr), counting(&old, owner), rpc.ServerOptions{})
		served := make(chan error, 1)
		go func() { served <- first.Serve(lis) }()
		entry := serve(t, counting(&entered, owner), rpc.ServerOptions{})
		entry.local.SetCluster(rpc.ClusterID{1})
		c, err := rpc.NewClient(rpc.DefaultClientConfig(entry.addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		put := func() {
			if _, err := c.Put(t.Context(), key(1), nil, node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "at the owner", func() bool { put(); return old.Load() > 0 })
		first.Stop()
		if err := <-served; err != nil {
			t.Fatal(err)
		}
		second := newLocal(3, owner.Addr)
		second.SetCluster(rpc.ClusterID{2})
		entry.local.SetCluster(rpc.ClusterID{2})
		serveAs(t, listen(t, owner.Addr), second, counting(&direct, owner), rpc.ServerOptions{})
		eventually(t, "at the new owner", func() bool { put(); return direct.Load() > 0 })
	})
}

// TestWatchesOfARestoredRing: a ring is stopped and restored from a backup. The watch of a key tells what that has now,
// though it is older, and that of a prefix ends: keys may be gone that nobody knows of any more.
func TestWatchesOfARestoredRing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		restored, told := false, make(chan node.Result, 4)
		proc := &stub{
			watch: func(ctx context.Context, _ []byte, _ node.Version, tell func(node.Result) error) error {
				r := node.Result{Found: true, Version: node.Version{Time: 9, Origin: 1}}
				if restored {
					r.Version.Time, r.Undone = 5, true
				}
				if err := tell(r); err != nil {
					return err
				}
				<-ctx.Done()
				return ctx.Err()
			},
			prefixes: func(ctx context.Context, _ []byte, tell func(node.Stored) error) error {
				if err := tell(node.Stored{Listed: true, Around: []string{"127.0.0.1:1"}}); err != nil {
					return err
				}
				<-ctx.Done()
				return ctx.Err()
			},
		}
		lis := listen(t, "127.0.0.1:0")
		addr := lis.Addr().String()
		proc.alone(addr)
		start := func(cluster rpc.ClusterID) *rpc.Server {
			local := newLocal(1, addr)
			local.SetCluster(cluster)
			return rpc.NewServer(local, proc, rpc.ServerOptions{})
		}
		first, served := start(rpc.ClusterID{1}), make(chan error, 1)
		go func() { served <- first.Serve(lis) }()
		c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		begun, ended := make(chan struct{}), make(chan error, 2)
		go func() {
			ended <- c.WatchPrefix(t.Context(), nil, rpc.PrefixOptions{Begun: func(int) { close(begun) }}, func([]byte, node.Result) error { return nil })
		}()
		enough := errors.New("enough")
		watched := make(chan error, 1)
		go func() {
			watched <- c.Watch(t.Context(), []byte("k"), node.Version{}, func(r node.Result) error {
				told <- r
				if r.Undone {
					return enough
				}
				return nil
			})
		}()
		<-begun
		if r := <-told; r.Version.Time != 9 {
			t.Errorf("told %+v, want version 9", r)
		}
		first.Stop()
		if err := <-served; err != nil {
			t.Fatal(err)
		}
		restored = true
		second := start(rpc.ClusterID{2})
		lis = listen(t, addr)
		go func() { served <- second.Serve(lis) }()
		defer func() { second.Stop(); <-served }()
		if err := <-watched; err != enough {
			t.Errorf("the watch of the key ends with %v", err)
		} else if r := <-told; r.Version.Time != 5 || !r.Undone {
			t.Errorf("told %+v, want version 5, and that the later one is undone", r)
		}
		if err := <-ended; !errors.Is(err, rpc.ErrRestored) {
			t.Errorf("the watch of all keys ends with %v, want that the ring was restored", err)
		}
	})
}
