package chord_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

func openService(t *testing.T, c *chord.Client, shards int) *chord.Service {
	t.Helper()
	s, err := c.Service(t.Context(), "test", shards)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// join makes the program a member, and returns a function that makes it leave.
func join(t *testing.T, s *chord.Service, addr string, run func(context.Context, *chord.Shard)) (leave func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- s.Serve(ctx, addr, run, chord.ExpireIn(testTimeout)) }()
	leave = sync.OnceValue(func() error { cancel(); return <-done })
	t.Cleanup(func() { _ = leave() })
	waitFor(t, addr+" has joined", func() bool { return slices.Contains(s.Members(), addr) })
	return leave
}

// shardOf waits until the member owns the key.
func shardOf(t *testing.T, s *chord.Service, key string) (shard *chord.Shard) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	waitFor(t, "the member owns "+key, func() bool { return s.Do(ctx, key, func(s *chord.Shard) error { shard = s; return nil }) == nil })
	return shard
}

// A handover waits for Do and then for run, which can still write. Afterward the ring refuses the former owner.
//
// It runs in real time, because the handover waits for a mutex, which would stop a virtual clock.
func TestHandover(t *testing.T) {
	t.Parallel()
	ctx, rings := t.Context(), chord.Test(t, 3)
	a, b, router := openService(t, rings[0].Client, 1), openService(t, dial(t, rings[1].Addr()), 1), openService(t, rings[2].Client, 1)
	var inDo atomic.Bool
	leave := join(t, a, "a", func(ctx context.Context, s *chord.Shard) {
		<-ctx.Done()
		if err := s.Txn(chord.Put(s.Key("k"), []byte("saved"))); err != nil || inDo.Load() {
			t.Errorf("the last write: %v; Do was still running: %t", err, inDo.Load())
		}
	})
	join(t, b, "b", nil)
	old := shardOf(t, a, "k")
	if moved, ok := errors.AsType[*chord.MovedError](b.Do(ctx, "k", nil)); !ok || moved.Addr != "a" {
		t.Errorf("the other member got %v, want a redirect to a", moved)
	}
	err := a.Do(ctx, "k", func(s *chord.Shard) error {
		inDo.Store(true)
		defer inDo.Store(false)
		go leave()
		waitFor(t, "the shard is reassigned", func() bool { return router.Lookup("k") == "b" && a.Lookup("k") == "b" })
		time.Sleep(50 * time.Millisecond) // time for a handover that does not wait
		return s.Txn()
	})
	if err = errors.Join(err, leave()); err != nil {
		t.Fatal(err)
	}

	next := shardOf(t, b, "k")
	if stale, check := old.Txn(chord.Put(old.Key("k"), []byte("stale"))), old.Txn(); !errors.Is(stale, chord.ErrDeposed) || !errors.Is(check, chord.ErrDeposed) {
		t.Errorf("the former owner got %v and %v, want ErrDeposed", stale, check)
	}
	if value, err := rings[2].Get(ctx, "test/{test/0}/k"); string(value) != "saved" || !next.Fence.Newer(old.Fence) {
		t.Errorf("got %q, %v; the token %v follows %v", value, err, next.Fence, old.Fence)
	}
	if err := next.Txn(chord.Add(next.Key("k"), nil)); !errors.Is(err, chord.ErrConflict) || errors.Is(err, chord.ErrDeposed) {
		t.Errorf("a failed condition of the caller: %v", err)
	}
	key := next.Key("k")
	for i, op := range []chord.Op{
		chord.Put("elsewhere", nil), chord.Get(key), chord.Increment(key, 1), chord.Put(key, nil, chord.ReadVersion(new(chord.Version))),
	} {
		if err := next.Txn(op); !errors.Is(err, node.ErrInvalid) {
			t.Errorf("invalid operation %d: %v", i, err)
		}
	}
	canceled, cancel := context.WithCancel(ctx)
	cancel()
	if err := b.Do(canceled, "k", func(*chord.Shard) error { return nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("Do with a canceled context: %v", err)
	}
	if shardOf(t, b, "k") != next {
		t.Error("a refused transaction has restarted the shard")
	}
}

func TestFindingAMemberDoesNotAllocate(t *testing.T) {
	memnet.Bubble(t, testFindingAMemberDoesNotAllocate)
}

func testFindingAMemberDoesNotAllocate(t *testing.T) {
	s := openService(t, start(t, chord.Config{}).Client, 4)
	join(t, s, "a", nil)
	for i := range 100 { // so that no shard starts during the measurement
		shardOf(t, s, fmt.Sprint(i))
	}
	for _, key := range []string{"short", strings.Repeat("long", 100), strings.Repeat("{tagged}", 100)} {
		allocs := testing.AllocsPerRun(10_000, func() {
			if s.Lookup(key) != "a" || s.Do(t.Context(), key, func(*chord.Shard) error { return nil }) != nil {
				t.Fatal("the key has no member")
			}
		})
		if allocs != 0 {
			t.Errorf("%.20s: %v allocations", key, allocs)
		}
	}
}

// The shard of a key is permanent, because it is part of the names of stored keys.
func TestShardOf(t *testing.T) { memnet.Bubble(t, testShardOf) }

func testShardOf(t *testing.T) {
	s := openService(t, start(t, chord.Config{}).Client, 1000)
	if got, want := s.ShardOf("a"), int(uint64(0xd24ec4f1a98c6e5b)%1000); got != want { // the published XXH64 of "a"
		t.Errorf("got shard %d, want %d", got, want)
	}
	for _, key := range []string{"", "plain", "x{tag}y", "{}{tag}", "{open", "}{", "{{tag}}", "{a}{b}"} {
		if got, want := s.ShardOf(key), int(xxhash.Sum64(ring.Tag([]byte(key)))%1000); got != want {
			t.Errorf("%q: got shard %d, want %d", key, got, want)
		}
	}
}

func TestServiceRefusesBadInput(t *testing.T) { memnet.Bubble(t, testServiceRefusesBadInput) }

func testServiceRefusesBadInput(t *testing.T) {
	ctx, c := t.Context(), start(t, chord.Config{}).Client
	want := func(what string, err, target error) {
		t.Helper()
		if !errors.Is(err, target) {
			t.Errorf("%s: got %v, want %v", what, err, target)
		}
	}
	for name, shards := range map[string]int{"": 1, "a{b": 1, strings.Repeat("n", 129): 1, "none": 0, "many": 4097} {
		_, err := c.Service(ctx, name, shards)
		want(name, err, node.ErrInvalid)
	}
	s, other := openService(t, c, 2), openService(t, c, 3)
	want("no address", s.Serve(ctx, "", nil), node.ErrInvalid)
	want("a binary address", s.Serve(ctx, "\xff", nil), node.ErrInvalid)
	want("an endless lease", s.Serve(ctx, "a", nil, chord.ExpireIn(chord.Forever)), node.ErrInvalid)
	want("another option", s.Serve(ctx, "a", nil, chord.WithLevel(chord.One)), node.ErrInvalid)
	for e := range c.Scan(ctx, "") {
		t.Errorf("bad input has written %q", e.Key)
	}

	leave := join(t, s, "a", nil)
	want("a second Serve", s.Serve(ctx, "b", nil), node.ErrInvalid)
	_, err := c.Service(ctx, "test", 3)
	want("another number of shards", err, chord.ErrConflict)
	want("a member that has opened the service with another number", other.Serve(ctx, "c", nil), chord.ErrConflict)
	want("its Do", other.Do(ctx, "k", nil), chord.ErrConflict)
	want("leaving", leave(), nil)
	for e := range c.Scan(ctx, "test/member/") {
		t.Errorf("left behind: %q", e.Key)
	}

	for _, key := range []string{"test/{test/1}", "test/table"} {
		want("put", c.Put(ctx, key, []byte("data")), nil)
		want("other data in "+key, s.Serve(ctx, "a", nil), chord.ErrConflict)
		if got, err := c.Get(ctx, key); string(got) != "data" {
			t.Errorf("%q is now %q, %v", key, got, err)
		}
	}
}

func TestCloseEndsServe(t *testing.T) { memnet.Bubble(t, testCloseEndsServe) }

func testCloseEndsServe(t *testing.T) {
	server := start(t, chord.Config{})
	for _, what := range []string{"service", "client"} {
		c := dial(t, server.Addr())
		s := openService(t, c, 1)
		err := s.Serve(t.Context(), "a", func(ctx context.Context, _ *chord.Shard) {
			if what == "service" {
				s.Close()
			} else {
				c.Close()
			}
			<-ctx.Done()
		})
		waitFor(t, "the service is closed", func() bool { return s.Lookup("k") == "" })
		if do := s.Do(t.Context(), "k", nil); !errors.Is(err, chord.ErrClosed) || !errors.Is(do, chord.ErrClosed) {
			t.Errorf("after closing the %s: Serve returned %v, and Do %v", what, err, do)
		}
	}
}

// A member needs write access to the service's prefix. A router, Lookup and Servers need less.
func TestServiceWithTokens(t *testing.T) { memnet.Bubble(t, testServiceWithTokens) }

func testServiceWithTokens(t *testing.T) {
	ctx, secret, file := t.Context(), access.NewSecret(), filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(secret.Hex()), 0o600); err != nil {
		t.Fatal(err)
	}
	server := start(t, chord.Config{SecretFile: file, Zone: "east"})
	connect := func(grant access.Grant) *chord.Client {
		grant.Role, grant.Name = access.Client, "app"
		token, err := access.NewKeys([]access.Secret{secret}).NewToken(grant, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		c, err := chord.DialAs(token.Text(), server.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	reader := connect(access.Grant{Read: []string{"test/"}})
	member, router := openService(t, connect(access.Grant{Write: []string{"test/"}}), 1), openService(t, reader, 1)
	join(t, member, "a", nil)
	shard := shardOf(t, member, "k")
	if err := shard.Txn(chord.Put(shard.Key("k"), nil)); err != nil {
		t.Error(err)
	}
	waitFor(t, "the router knows the member", func() bool { return router.Lookup("k") == "a" })
	if err := router.Serve(ctx, "b", nil); !errors.Is(err, chord.ErrDenied) {
		t.Errorf("a member without write access: %v", err)
	}
	if servers, err := reader.Servers(ctx); len(servers) != 1 || servers[0].Zone != "east" || servers[0].Share < 0.999 {
		t.Errorf("got %+v, %v", servers, err)
	}
	if l, err := reader.Lookup(ctx, "k"); l.Owner != server.Addr() {
		t.Errorf("got %+v, %v", l, err)
	}
}
