package chord_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"
	"google.golang.org/grpc"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/leaktest"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
)

// testTimeout is how long a condition may take before a test gives up on it.
const testTimeout = time.Minute

// listen returns a listener on a port that is free again when it is closed.
func listen(t *testing.T) net.Listener {
	t.Helper()
	l, err := network.Listen("tcp", freeport.Take(t))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// start starts a process that the test ends, unless it does so itself.
func start(t *testing.T, cfg chord.Config) *chord.Ring {
	t.Helper()
	if cfg.Listener == nil && cfg.Listen == "" {
		cfg.Listener = listen(t)
	}
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	r, err := chord.Start(ctx, cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.Close() })
	return r
}

// wantFree fails if somebody listens at the address.
func wantFree(t *testing.T, addr string) {
	t.Helper()
	l, err := network.Listen("tcp", addr)
	if err != nil {
		t.Errorf("the port is not free: %v", err)
		return
	}
	l.Close()
}

// concurrently does something with all processes at the same time.
func concurrently(n int, do func(i int)) {
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() { do(i) })
	}
	all.Wait()
}

// A server that is still looking for its ring refuses to leave, and Start keeps waiting.
func TestLeaveDuringStart(t *testing.T) { memnet.Bubble(t, testLeaveDuringStart) }

func testLeaveDuringStart(t *testing.T) {
	l, nobody := listen(t), listen(t)
	defer nobody.Close() // it never responds
	conn, err := rpc.NewConn(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	left := make(chan error, 1)
	go func() {
		_, err := chordv1.NewAdminServiceClient(conn).Leave(ctx, &chordv1.LeaveRequest{}, grpc.WaitForReady(true))
		left <- err
		cancel()
	}()
	r, err := chord.Start(ctx, chord.Config{Listener: l, Join: []string{nobody.Addr().String()}})
	if r != nil || !errors.Is(err, context.Canceled) {
		t.Errorf("got the ring %v and %v, want Start to wait until it is canceled", r, err)
	}
	if err := <-left; err == nil || !strings.Contains(err.Error(), "has not joined its ring") {
		t.Errorf("leave: got %v, want a refusal", err)
	}
}

// A ring that three processes in one program have, on disk, leaves nothing when they are closed, and is back with all
// that it had when they are started again.
func TestCloseAndStartAgain(t *testing.T) { memnet.Bubble(t, testCloseAndStartAgain) }

func testCloseAndStartAgain(t *testing.T) {
	checkLeaks := leaktest.Start(t)
	metrics := prometheus.NewRegistry()
	cfgs := make([]chord.Config, 3)
	var addrs []string
	for i := range cfgs {
		l := listen(t)
		addrs = append(addrs, l.Addr().String())
		cfgs[i] = chord.Config{Data: filepath.Join(t.TempDir(), "data"), Listener: l, Admin: "127.0.0.1:0", Expect: len(cfgs), Metrics: metrics}
	}
	for again := range 2 {
		rings := make([]*chord.Ring, len(cfgs))
		concurrently(len(cfgs), func(i int) {
			cfgs[i].Join = addrs
			rings[i] = start(t, cfgs[i])
			cfgs[i].Listener, cfgs[i].Listen = nil, addrs[i]
		})
		if again == 0 {
			if err := rings[1].Put(t.Context(), "hello", []byte("world")); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := rings[2].Get(t.Context(), "hello"); string(got) != "world" {
			t.Errorf("got %q, %v, want what was there before", got, err)
		}
		if families, err := metrics.Gather(); err != nil || len(families) == 0 {
			t.Errorf("%d families of metrics, %v", len(families), err)
		}
		concurrently(len(rings), func(i int) {
			if err := rings[i].Close(); err != nil {
				t.Error(err)
			}
			for _, err := range rings[i].Scan(t.Context(), "") {
				if !errors.Is(err, chord.ErrClosed) {
					t.Errorf("scan after Close: %v", err)
				}
			}
			wantFree(t, addrs[i])
		})
	}
	if families, err := metrics.Gather(); err != nil || len(families) != 0 {
		t.Errorf("%d families of metrics are left, %v", len(families), err)
	}
	checkLeaks()
}

// cancelOnRetry is a log that calls the function once the server reports why it is still waiting for its ring.
type cancelOnRetry func()

func (cancel cancelOnRetry) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte(`"tried":`)) || bytes.Contains(line, []byte(`"expect":`)) {
		cancel()
	}
	return len(line), nil
}

// What does not start says why in the words of a Config, and leaves nothing.
func TestFailedStart(t *testing.T) { memnet.Bubble(t, testFailedStart) }

func testFailedStart(t *testing.T) {
	taken := listen(t)
	defer taken.Close()
	nobody := freeport.Take(t)
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	checkLeaks := leaktest.Start(t)
	for _, test := range []struct {
		name string
		cfg  chord.Config
		want string
	}{
		{"address in use", chord.Config{Listen: taken.Addr().String()}, "address already in use"},
		{"no address for others", chord.Config{Listen: "0.0.0.0:7400"}, "Config.Advertise HOST:PORT"},
		{"no own address", chord.Config{Join: []string{"dns://chord.test"}}, "Config.Listen"},
		{"join without a host", chord.Config{Join: []string{"7400"}}, "\nConfig.Join: the address \"7400\" must have the form HOST:PORT"},
		{"expects nobody", chord.Config{Listener: listen(t), Expect: 3}, "Config.Expect: this server is set to wait for 3 servers, but Config.Join"},
		{"quorum", chord.Config{Listener: listen(t), Replicas: 3, WriteQuorum: 4}, "Config.WriteQuorum must be between 1 and the number of replicas (3), but is 4"},
		{"admin in use", chord.Config{Listener: listen(t), Admin: taken.Addr().String()}, "Config.Admin: "},
		{"data is a file", chord.Config{Listener: listen(t), Data: file}, file},
		{"nobody there", chord.Config{Listener: listen(t), Join: []string{nobody}}, nobody + ": unreachable"},
		{"too few there", chord.Config{Listener: listen(t), Join: []string{nobody}, Expect: 2}, "1 of the 2 servers"},
	} {
		data := filepath.Join(t.TempDir(), "data")
		if test.cfg.Data == "" && test.cfg.Join == nil {
			test.cfg.Data = data
		}
		ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
		test.cfg.Log = zerolog.New(cancelOnRetry(cancel))
		ring, err := chord.Start(ctx, test.cfg)
		cancel()
		if err := ring.Close(); err != nil { // deferred before err was looked at
			t.Errorf("%s: close: %v", test.name, err)
		}
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q in it", test.name, err, test.want)
		}
		if _, err := os.Stat(data); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the data directory was made: %v", test.name, err)
		}
		if l := test.cfg.Listener; l != nil {
			wantFree(t, l.Addr().String())
		}
	}
	checkLeaks()
}

// The port after that of Listen is for gossip only if nothing else is to have it.
func TestAdminAfterListen(t *testing.T) { memnet.Bubble(t, testAdminAfterListen) }

func testAdminAfterListen(t *testing.T) {
	l := listen(t)
	admin := fmt.Sprintf("127.0.0.1:%d", l.Addr().(*net.TCPAddr).Port+1)
	r, err := chord.Start(t.Context(), chord.Config{Listener: l, Admin: admin})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// counting counts the connections that come in.
type counting struct {
	net.Listener
	accepted atomic.Int32
}

func (l *counting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err == nil {
		l.accepted.Add(1)
	}
	return conn, err
}

// A member that has the answer makes no connection for it, not even to itself.
func TestNoConnectionToItself(t *testing.T) { memnet.Bubble(t, testNoConnectionToItself) }

func testNoConnectionToItself(t *testing.T) {
	l := &counting{Listener: listen(t)}
	r := start(t, chord.Config{Listener: l})
	everything(t, r.Client)
	if n := l.accepted.Load(); n != 0 {
		t.Errorf("%d connections", n)
	}
}

func TestEverything(t *testing.T) {
	memnet.Run(t, "alone", func(t *testing.T) {
		testtier.FullOnly(t) // TestNoConnectionToItself also runs everything on a single server
		everything(t, chord.Test(t, 1)[0].Client)
	})
	memnet.Run(t, "member", func(t *testing.T) {
		testtier.FullOnly(t)
		everything(t, chord.Test(t, 3)[1].Client)
	})
	memnet.Run(t, "client", func(t *testing.T) {
		rings := chord.Test(t, 3)
		c, err := chord.Dial(rings[0].Addr(), rings[2].Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		everything(t, c)
	})
}

// everything does all that a Client can, on keys that begin with the name of the test.
func everything(t *testing.T, c *chord.Client) {
	t.Helper()
	ctx, k := t.Context(), func(name string) string { return t.Name() + "/" + name }
	want := func(what string, err, target error) {
		t.Helper()
		if !errors.Is(err, target) {
			t.Errorf("%s: got %v, want %v", what, err, target)
		}
	}
	value := func(key, want string) (v chord.Version) {
		t.Helper()
		if got, err := c.Get(ctx, k(key), chord.ReadVersion(&v)); err != nil || string(got) != want {
			t.Errorf("get %s: got %q, %v, want %q", key, got, err, want)
		}
		return v
	}

	old := chord.Version{Time: 1}
	_, err := c.Get(ctx, k("a"), chord.ReadVersion(&old))
	want("get nothing", err, chord.ErrNotFound)
	want("put where nothing was", c.Put(ctx, k("a"), []byte("0"), chord.IfVersion(old)), nil)
	want("put where nothing was any more", c.Put(ctx, k("a"), []byte("0"), chord.IfVersion(old)), chord.ErrConflict)
	want("put for no time", c.Put(ctx, k("a"), nil, chord.ExpireIn(0)), node.ErrInvalid)
	want("put", c.Put(ctx, k("a"), []byte("1"), chord.WithLevel(chord.All)), nil)
	want("add what is there", c.Add(ctx, k("a"), []byte("2")), chord.ErrConflict)
	v := value("a", "1")
	want("put of a version", c.Put(ctx, k("a"), []byte("2"), chord.IfVersion(v)), nil)
	want("put of an old version", c.Put(ctx, k("a"), []byte("3"), chord.IfVersion(v)), chord.ErrConflict)
	want("swap", c.CompareAndSwap(ctx, k("a"), []byte("2"), []byte("3")), nil)
	want("swap of an old value", c.CompareAndSwap(ctx, k("a"), []byte("2"), []byte("4")), chord.ErrConflict)
	want("swap of nothing", c.CompareAndSwap(ctx, k("b"), []byte("2"), []byte("4")), chord.ErrConflict)
	want("append", c.Append(ctx, k("a"), []byte("0")), nil)
	if n, err := c.Increment(ctx, k("a"), 12); n != 42 || err != nil {
		t.Errorf("increment: got %d, %v, want 42", n, err)
	}
	want("touch nothing", c.Touch(ctx, k("b"), time.Hour), chord.ErrNotFound)
	want("touch", c.Touch(ctx, k("a"), time.Hour), nil)
	want("touch of an old version", c.Touch(ctx, k("a"), time.Hour, chord.IfVersion(v)), chord.ErrConflict)
	want("add", c.Add(ctx, k("short"), []byte("lived"), chord.ExpireIn(time.Millisecond)), nil)
	for {
		if _, err := c.Get(ctx, k("short")); errors.Is(err, chord.ErrNotFound) {
			break
		}
		time.Sleep(time.Millisecond)
	}

	large := bytes.Repeat([]byte("large "), 3<<20)
	want("put a large value", c.Put(ctx, k("large"), large), nil)
	value("large", string(large))
	want("touch a large value", c.Touch(ctx, k("large"), time.Hour), chord.ErrConflict)

	answers := c.Batch(ctx, chord.Put(k("b"), []byte("5")), chord.Increment(k("b"), 1), chord.Get(k("b")), chord.Get(k("none")))
	if string(answers[2].Value) != "6" || answers[1].Number != 6 || !errors.Is(answers[3].Err, chord.ErrNotFound) {
		t.Errorf("batch: got %+v", answers)
	}
	found := map[string]string{}
	for e, err := range c.Scan(ctx, k("")) {
		want("scan", err, nil)
		found[strings.TrimPrefix(e.Key, k(""))] = string(e.Value[:min(len(e.Value), 5)])
	}
	if got := fmt.Sprint(found); got != "map[a:42 b:6 large:large]" {
		t.Errorf("scan: got %s", got)
	}
	watched := ""
	for e, err := range c.Watch(ctx, k("a")) {
		want("watch", err, nil)
		if watched += string(e.Value) + " "; e.Deleted {
			break
		}
		want("delete", c.Delete(ctx, k("a")), nil)
	}
	if watched != "42  " {
		t.Errorf("watch: got %q", watched)
	}
	for e, err := range c.WatchPrefix(ctx, k("b")) {
		if want("watch a prefix", err, nil); e.Key != k("b") || string(e.Value) != "6" {
			t.Errorf("watch a prefix: got %+v", e)
		}
		break
	}
}

// lowerValueLimit returns a ring to data format 8, after its client has learned the limit of format 9. Values above
// 1 MiB must then be stored in blocks.
func lowerValueLimit(t *testing.T, r *chord.Ring) {
	conn, err := rpc.NewConn(r.Addr())
	if err = errors.Join(err, r.Put(t.Context(), "first", nil)); err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if _, err := chordv1.NewFormatServiceClient(conn).DataFormat(t.Context(), &chordv1.DataFormatRequest{Format: 8, Newest: 9}); err != nil {
		t.Fatal(err)
	}
}

// TestLargeValueIsReplaced: who reads a large value gets it whole, though others take its place all the time, and who
// watches it sees the last.
func TestLargeValueIsReplaced(t *testing.T) { memnet.Bubble(t, testLargeValueIsReplaced) }

func testLargeValueIsReplaced(t *testing.T) {
	r := start(t, chord.Config{})
	lowerValueLimit(t, r)
	value := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1<<20+1) }
	last := testtier.Pick(6, 20)
	if err := r.Put(t.Context(), "photo", value(0)); err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	var written atomic.Bool
	all.Go(func() {
		defer written.Store(true)
		for i := 1; i <= last; i++ {
			if err := r.Put(t.Context(), "photo", value(i)); err != nil {
				t.Error(err)
			}
		}
	})
	whole := func(v []byte) bool { return len(v) == 1<<20+1 && bytes.Count(v, v[:1]) == len(v) }
	all.Go(func() {
		for !written.Load() {
			if v, err := r.Get(t.Context(), "photo"); err != nil || !whole(v) {
				t.Errorf("a read has %d bytes, %v, want the old value or the new one", len(v), err)
			}
			for e, err := range r.Scan(t.Context(), "photo") {
				if err != nil || !whole(e.Value) {
					t.Errorf("a scan has %d bytes, %v, want the old value or the new one", len(e.Value), err)
				}
			}
		}
	})
	all.Go(func() {
		for e, err := range r.Watch(t.Context(), "photo") {
			if err != nil || !whole(e.Value) {
				t.Errorf("a watch has %d bytes, %v, want a value", len(e.Value), err)
				return
			}
			if int(e.Value[0]) == last {
				return
			}
		}
	})
	all.Wait()
}

// Programs that say nothing about addresses do not get in each other's way.
func TestZeroConfigs(t *testing.T) { memnet.Bubble(t, testZeroConfigs) }

func testZeroConfigs(t *testing.T) {
	metrics := prometheus.NewRegistry()
	var rings []*chord.Ring
	for range 2 {
		r, err := chord.Start(t.Context(), chord.Config{Metrics: metrics})
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if err := r.Put(t.Context(), "address", []byte(r.Addr())); err != nil {
			t.Error(err)
		}
		rings = append(rings, r)
	}
	for _, r := range rings {
		if got, err := r.Get(t.Context(), "address"); string(got) != r.Addr() {
			t.Errorf("at %s: got %q, %v", r.Addr(), got, err)
		}
		for range 2 {
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		}
		if _, err := r.Get(t.Context(), "address"); !errors.Is(err, chord.ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	}
}

// A context that ends is noticed, and whether something was written is said.
func TestContextEnds(t *testing.T) { memnet.Bubble(t, testContextEnds) }

func testContextEnds(t *testing.T) {
	r := chord.Test(t, 3)[0]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.Get(ctx, "key"); !errors.Is(err, context.Canceled) {
		t.Errorf("get: got %v", err)
	}
	for _, err := range r.Watch(ctx, "key") {
		if !errors.Is(err, context.Canceled) {
			t.Errorf("watch: got %v", err)
		}
	}
}

func TestSlog(t *testing.T) {
	var b bytes.Buffer
	log := chord.Slog(slog.New(slog.NewTextHandler(&b, &slog.HandlerOptions{Level: slog.LevelWarn})))
	log.Info().Msg("hidden")
	log.Warn().Int("lines", 3).Str("who", "me").Msg("shown")
	if got := b.String(); !strings.HasSuffix(got, "level=WARN msg=shown lines=3 who=me\n") || strings.Contains(got, "hidden") {
		t.Errorf("got %q", got)
	}
}

// Start returns for a former member that finds nobody, even if it cannot derive its address from Config.Join.
func TestStartWorksOffline(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		first := start(t, chord.Config{Data: t.TempDir(), PeerToPeer: true, WorkOffline: true})
		cfg := chord.Config{Data: t.TempDir(), PeerToPeer: true, WorkOffline: true, Join: []string{first.Addr()}}
		second := start(t, cfg)
		time.Sleep(10 * time.Second) // until it is a replica
		if err := errors.Join(second.Close(), first.Close()); err != nil {
			t.Fatal(err)
		}
		cfg.Join = []string{"file://" + filepath.Join(t.TempDir(), "missing")}
		ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
		defer cancel()
		r, err := chord.Start(ctx, cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		if err := r.Put(ctx, "k", []byte("v")); err != nil {
			t.Fatal(err)
		}
		if got, err := r.Get(ctx, "k"); err != nil || string(got) != "v" {
			t.Errorf("got %q and %v, want v", got, err)
		}
	})
}

func TestReadOffline(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		ctx := t.Context()
		start := func(host memnet.Host, join ...string) *chord.Ring {
			r, err := chord.Start(ctx, chord.Config{Listen: host.Addr(), Join: join, Data: t.TempDir(), PeerToPeer: true, WorkOffline: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = r.Close() })
			return r
		}
		home, other := memnet.Server(0), memnet.Server(1)
		r := start(home)
		start(other, r.Addr())
		time.Sleep(10 * time.Second)
		var offline bool
		if err := r.Put(ctx, "k", []byte("old"), chord.ReadOffline(&offline)); err != nil || offline {
			t.Fatalf("a put with a quorum: got offline %v, %v", offline, err)
		}

		memnet.Connect(memnet.Link{Down: true}, home, other)
		defer memnet.Connect(memnet.Link{}, home, other)
		time.Sleep(20 * time.Second)
		if err := r.Put(ctx, "k", []byte("new"), chord.ReadOffline(&offline)); err != nil || !offline {
			t.Errorf("a put without a quorum: got offline %v, %v", offline, err)
		}
		if a := r.Batch(ctx, chord.Get("k"))[0]; string(a.Value) != "new" || !a.Offline {
			t.Errorf("a get: got %+v, want the new value and Offline", a)
		}
		if value, err := r.Get(ctx, "k"); string(value) != "new" {
			t.Errorf("a get without options: got %q, %v", value, err)
		}
		var scanned []string
		for e, err := range r.Scan(ctx, "k") {
			scanned = append(scanned, fmt.Sprint(e.Key, " ", err))
		}
		if !slices.Equal(scanned, []string{"k <nil>"}) {
			t.Errorf("a scan: got %q", scanned)
		}
		if s, err := r.Service(ctx, "s", 1); err != nil {
			t.Errorf("opening a service: %v", err)
		} else {
			s.Close()
		}
		if err := r.CompareAndSwap(ctx, "k", []byte("other"), nil); !errors.Is(err, chord.ErrUnavailable) {
			t.Errorf("a comparison with the copy: got %v, want ErrUnavailable", err)
		}
		if _, err := r.Increment(ctx, "n", 1); !errors.Is(err, chord.ErrUnavailable) || errors.Is(err, chord.ErrUnknown) {
			t.Errorf("an increment: got %v, want ErrUnavailable", err)
		}
	})
}
