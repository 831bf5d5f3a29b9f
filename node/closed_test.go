package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// The error for an unavailable key says what would make the key available again.
func TestClosedErrorSaysWhatHelps(t *testing.T) {
	member := func(addrs ...string) (list []node.Member) {
		for _, addr := range addrs {
			list = append(list, node.Member{Addr: addr})
		}
		return list
	}
	for _, test := range []struct {
		err  node.ClosedError
		want string
	}{
		{node.ClosedError{Keep: member("a", "b", "c"), Missed: member("b", "c")}, "no quorum until b or c is back: "},
		{node.ClosedError{Keep: member("a", "b", "c"), Missed: member("a", "b", "c")}, "no quorum until 2 of a, b, c are back: "},
		{node.ClosedError{Keep: member("a", "b"), Missed: member("b")}, "no quorum until b is back: "},
		{node.ClosedError{Keep: member("a", "b"), Missed: member("a", "b")}, "no quorum until a and b are back: "},
		{node.ClosedError{Keep: member("a", "b"), Missed: member("b"), Opens: 90 * time.Second}, "no quorum until b is back, or for at most 1m30s: "},
		{node.ClosedError{Keep: member("a", "b"), Missed: member("b"), Err: fmt.Errorf("b: %w: refused", node.ErrUnreachable)}, "no quorum until b is back: "},
		{node.ClosedError{Keep: member("a", "b"), Err: fmt.Errorf("b: %w", node.ErrStoreFull)}, "no quorum: "},
		{node.ClosedError{}, "no quorum: none of the servers that responded knows"},
	} {
		got := test.err.Error()
		if !strings.HasPrefix(got, test.want) || strings.Contains(got, "unreachable") || errors.Is(&test.err, node.ErrStoreFull) != strings.Contains(got, "no space") {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}

// A server that has learned that a key is unavailable briefly rejects operations on that key without an RPC. It asks
// the owner again as soon as a missing replica returns. Other keys stay available throughout.
func TestClosedIsRemembered(t *testing.T) {
	inCluster(t, 303, node.DefaultConfig(), func(c *cluster) {
		procs := c.bootstrap(6, 1)
		keys := c.putMany(200)
		c.converge(time.Minute)
		dead := []*process{procs[1], procs[4]}
		for _, p := range dead {
			c.kill(p)
		}
		time.Sleep(10 * time.Second)
		asked := func(via *process, key []byte) (calls int, err error) {
			before := c.callsMade()
			_, err = via.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: key})
			return c.callsMade() - before, err
		}
		var via *process // a server that forwards operations on the key
		var key []byte
		for _, p := range c.all() {
			for _, k := range keys {
				if calls, err := asked(p, k); errors.Is(err, node.ErrKeysClosed) && calls > 0 {
					via, key = p, k
				}
			}
		}
		if via == nil {
			c.t.Fatal("no key is closed")
		}
		time.Sleep(2 * time.Second)
		for i, want := range []bool{true, false, false} {
			if calls, err := asked(via, key); !errors.Is(err, node.ErrKeysClosed) || calls > 0 != want {
				c.t.Errorf("attempt %d: %d calls, %v", i, calls, err)
			}
		}
		for _, p := range dead {
			back := c.restart(p.id, p.addr, p.store)
			if err := back.Join(c.t.Context(), []string{via.addr}); err != nil {
				c.t.Fatal(err)
			}
			via.HearAlive(c.t.Context(), []ring.Ref{back.Nodes()[0]})
		}
		c.eventually(time.Second, func() error {
			_, err := asked(via, key)
			return err
		})
	})
}
