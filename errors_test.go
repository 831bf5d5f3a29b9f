package chord_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"iter"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/testutil/freeport"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// putList stores a Redis list of n elements. A long list is split into pages.
func putList(t *testing.T, addr, key string, n int) {
	t.Helper()
	c, err := rpc.NewClient(rpc.DefaultClientConfig(addr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var items [][]byte
	for i := range n {
		items = append(items, fmt.Appendf(nil, "element %d", i))
	}
	op := node.Op{Kind: node.OpPut, Key: []byte(key), Value: collection.Append(nil, items), Form: node.List}
	if op, err = chunk.Spread(t.Context(), c, op); err == nil {
		_, err = c.Do(t.Context(), op)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func dial(t *testing.T, addrs ...string) *chord.Client {
	t.Helper()
	c, err := chord.Dial(addrs...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// No read returns the internal encoding of a collection, whether it is small or split into pages.
func TestWrongType(t *testing.T) {
	for _, name := range []string{"embedded", "dialed"} {
		for _, n := range []int{3, 40_000} {
			memnet.Run(t, fmt.Sprint(name, n), func(t *testing.T) {
				r := start(t, chord.Config{})
				c := r.Client
				if name == "dialed" {
					c = dial(t, r.Addr())
				}
				putList(t, r.Addr(), t.Name()+"/list", n)
				wantWrongType(t, c, t.Name()+"/", t.Name()+"/list")
			})
		}
	}
}

func wantWrongType(t *testing.T, c *chord.Client, prefix, key string) {
	ctx := t.Context()
	want := func(what string, value []byte, err error) {
		t.Helper()
		if value != nil || !errors.Is(err, chord.ErrWrongType) {
			t.Errorf("%s: got %d bytes and %v, want ErrWrongType", what, len(value), err)
		}
	}
	wantEntry := func(what string, e chord.Entry, err error) {
		t.Helper()
		if is := e.Key == key; err != nil || e.Collection != is || (len(e.Value) == 0) != is {
			t.Errorf("%s: %q has %d bytes, Collection %t and error %v", what, e.Key, len(e.Value), e.Collection, err)
		}
	}
	value, err := c.Get(ctx, key)
	want("Get", value, err)
	a := c.Batch(ctx, chord.Get(key))[0]
	want("Batch", a.Value, a.Err)
	want("CompareAndSwap", nil, c.CompareAndSwap(ctx, key, nil, nil))
	want("Append", nil, c.Append(ctx, key, []byte("x")))
	_, err = c.Increment(ctx, key, 1)
	if want("Increment", nil, err); !errors.Is(err, chord.ErrConflict) {
		t.Errorf("Increment: got %v, want it to match ErrConflict too", err)
	}
	for what, watch := range map[string]iter.Seq2[chord.Entry, error]{"Watch": c.Watch(ctx, key), "WatchPrefix": c.WatchPrefix(ctx, key)} {
		for e, err := range watch {
			wantEntry(what, e, err)
			break
		}
	}

	putErr := errors.Join(c.Put(ctx, prefix+"a", []byte("1")), c.Put(ctx, prefix+"b", []byte("2")))
	if putErr != nil {
		t.Fatal(putErr)
	}
	found := map[string]bool{}
	for e, err := range c.Scan(ctx, prefix) {
		found[e.Key] = true
		wantEntry("Scan", e, err)
	}
	if len(found) != 3 || !found[key] {
		t.Errorf("Scan found %v, want the collection and both strings", found)
	}

	if err := c.Update(ctx, func(tx *chord.Tx) error {
		value, err := tx.Get(key)
		want("Tx.Get", value, err)
		return tx.Put(key, []byte("plain"))
	}, key); err != nil {
		t.Errorf("replacing the collection: %v", err)
	}
	if value, err := c.Get(ctx, key); string(value) != "plain" {
		t.Errorf("after replacing the collection: got %q, %v", value, err)
	}
}

// Every kind of operation reports a lost quorum as ErrUnavailable, and so does a client that reaches no server.
func TestUnavailable(t *testing.T) { memnet.Bubble(t, testUnavailable) }

func testUnavailable(t *testing.T) {
	addrs := []string{freeport.Take(t), freeport.Take(t), freeport.Take(t)}
	rings := make([]*chord.Ring, len(addrs))
	concurrently(len(addrs), func(i int) {
		rings[i] = start(t, chord.Config{Data: t.TempDir(), Listen: addrs[i], Join: addrs, Expect: len(addrs)})
	})
	if err := rings[0].Put(t.Context(), "{a}1", []byte("1")); err != nil {
		t.Fatal(err)
	}
	if _, err := rings[0].Get(t.Context(), "missing"); errors.Is(err, chord.ErrUnavailable) {
		t.Errorf("a missing key is unavailable: %v", err)
	}
	concurrently(2, func(i int) { rings[1+i].Close() })

	clients := map[string]*chord.Client{"embedded": rings[0].Client, "dialed": dial(t, addrs[0]), "no server": dial(t, addrs[1])}
	var calls sync.WaitGroup // each call retries for five seconds
	for name, c := range clients {
		ctx := t.Context()
		for what, call := range map[string]func() error{
			"Get":    func() error { _, err := c.Get(ctx, "{a}1"); return err },
			"Put":    func() error { return c.Put(ctx, "{a}1", nil) },
			"Batch":  func() error { return c.Batch(ctx, chord.Get("{a}1"))[0].Err },
			"Txn":    func() error { return c.Txn(ctx, chord.Put("{a}1", nil), chord.Put("{a}2", nil)) },
			"Update": func() error { return c.Update(ctx, func(*chord.Tx) error { return nil }, "{a}1") },
			"Scan": func() (last error) {
				ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
				defer cancel()
				for _, err := range c.Scan(ctx, "") {
					last = err
				}
				return last
			},
		} {
			calls.Go(func() {
				if err := call(); !errors.Is(err, chord.ErrUnavailable) {
					t.Errorf("%s, %s: got %v, want ErrUnavailable", name, what, err)
				}
			})
		}
	}
	calls.Wait()
	rings[0].Close()
	if _, err := rings[0].Get(t.Context(), "{a}1"); !errors.Is(err, chord.ErrClosed) || errors.Is(err, chord.ErrUnavailable) {
		t.Errorf("after Close: got %v, want only ErrClosed", err)
	}
}

func TestErrorsShowNoInternalKeys(t *testing.T) { memnet.Bubble(t, testErrorsShowNoInternalKeys) }

func testErrorsShowNoInternalKeys(t *testing.T) {
	ctx, server := t.Context(), start(t, chord.Config{MaxMemory: 1 << 20})
	check := func(err error, want string) {
		t.Helper()
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "chord.") || strings.Contains(text, `\x`) {
			t.Errorf("got %s, want an error that names only %s", text, want)
		}
	}
	for _, c := range []*chord.Client{server.Client, dial(t, server.Addr())} {
		check(c.Txn(ctx, chord.Fenced("{cart}k", chord.Version{})), `"{cart}": not applied`)
		check(c.Txn(ctx, chord.Fenced("{"+strings.Repeat(`"`, 100)+"}k", chord.Version{})), `"{\"`)
	}
	large := make([]byte, 16<<20+1)
	rand.Read(large)                                     // equal blocks would be stored once
	ctx, cancel := context.WithTimeout(ctx, time.Second) // an upload waits for free space
	defer cancel()
	check(server.Put(ctx, "large", large), `"large"`)
}
