package host

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/dataformat"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// slowNetwork limits each connection to 50 Mbit/s in each direction, which is what an owner's two replicas get of a link
// with 100 Mbit/s.
type slowNetwork struct{ bytes atomic.Int64 }

func newSlowNetwork(t *testing.T) *slowNetwork {
	n, stack := new(slowNetwork), network.Current()
	dial := stack.Dial
	stack.Dial = func(ctx context.Context, protocol, addr string) (net.Conn, error) {
		c, err := dial(ctx, protocol, addr)
		if err != nil {
			return nil, err
		}
		return slowConn{c, n}, nil
	}
	t.Cleanup(network.Replace(stack))
	return n
}

// carry lets the time of a transfer pass. Small ones take none, because they are often made under a mutex.
func (n *slowNetwork) carry(bytes int) {
	if bytes > 8<<10 {
		n.bytes.Add(int64(bytes))
		time.Sleep(time.Duration(bytes) * 8 * time.Second / 50e6)
	}
}

type slowConn struct {
	net.Conn
	network *slowNetwork
}

func (c slowConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.network.carry(n)
	return n, err
}

func (c slowConn) Write(b []byte) (written int, err error) {
	for n := 0; written < len(b) && err == nil; written += n {
		part := b[written:min(len(b), written+64<<10)]
		c.network.carry(len(part))
		n, err = c.Conn.Write(part)
	}
	return written, err
}

// startSlowRing returns a ring on a slow network, the largest value, and the owner of all keys with the hash tag {t}.
func startSlowRing(t *testing.T, servers int) (r Ring, n *slowNetwork, value []byte, owner *process) {
	n = newSlowNetwork(t)
	cfgs := make([]Config, servers)
	for i := range cfgs {
		cfgs[i] = inMemory()
		cfgs[i].FixedValueLimit, cfgs[i].Replicas = true, servers
	}
	r = runRing(t, cfgs, Options{})
	put(t, r[0].Addr(), "{t}", "small")
	for _, p := range r {
		if _, err := p.core.Serve(t.Context(), node.Op{Kind: node.OpGet, Key: []byte("{t}")}); err == nil {
			owner = p
		}
	}
	return r, n, make([]byte, dataformat.ValueBytes9), owner
}

// A write of the largest value succeeds through any server, and crosses each link once.
func TestSlowNetworkReplicates(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		r, n, value, owner := startSlowRing(t, 3)
		for i, p := range r {
			op := node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "{t}", i), Value: value, Request: node.RequestID{byte(i + 1)}}
			_, err := p.localClient.Do(t.Context(), op)
			want := map[bool]int{true: 2, false: 3}[p == owner]
			time.Sleep(time.Second)
			if copies := int(n.bytes.Swap(0)+1<<20) / len(value); err != nil || copies != want {
				t.Errorf("server %d: got %v and %d copies, want %d", i, err, copies, want)
			}
		}
	})
}

// A repair copies the largest value to and from an owner.
func TestSlowNetworkRepairs(t *testing.T) {
	testtier.FullOnly(t)
	for i, name := range []string{"from the owner", "to the owner"} {
		memnet.Run(t, name, func(t *testing.T) {
			r, _, value, owner := startSlowRing(t, 2)
			if r[i] != owner {
				r = Ring{r[1], r[0]}
			}
			key := []byte("{t}")
			record, _, _ := owner.data.Records.GetAt(ring.BySlot.Of(key), key)
			record.Value = value
			record.Version.Time++
			if _, err := r[0].data.Records.Apply([]node.Record{record}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Minute)
			if got, _, err := r[1].data.Records.GetAt(ring.BySlot.Of(key), key); !bytes.Equal(got.Value, value) {
				t.Errorf("got %d bytes and %v", len(got.Value), err)
			}
		})
	}
}

// A Go client with default timeouts writes, reads and scans the largest values.
func TestSlowNetworkServesClients(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, _, value, p := startSlowRing(t, 1)
		const keys = 6
		c, seen := client(t, p.Addr()), 0
		for i := range keys {
			if _, err := c.Put(t.Context(), fmt.Append(nil, "{t}", i), value, node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := c.Get(t.Context(), []byte("{t}0"), node.LevelQuorum); !bytes.Equal(got.Value, value) {
			t.Fatalf("got %d bytes and %v", len(got.Value), err)
		}
		err := c.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{}, func(r node.Record) error {
			seen += len(r.Value) / len(value)
			return nil
		})
		if err != nil || seen != keys {
			t.Errorf("the scan has returned %d values and %v", seen, err)
		}
	})
}

// Short commands on many large values of one hash tag take several turns. A single turn would hold all values in memory,
// and its last records would time out behind the others.
func TestSlowNetworkRewritesInTurns(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		_, _, value, owner := startSlowRing(t, 2)
		appends := make([]node.Op, 24)
		for i := range appends {
			key := fmt.Sprint("{t}", i)
			put(t, owner.Addr(), key, string(value[:1<<20]))
			appends[i] = node.Op{Kind: node.OpAppend, Key: []byte(key), Value: []byte("x"), Request: node.RequestID{byte(i + 1)}}
		}
		for _, a := range owner.core.DoBatch(t.Context(), appends) {
			if a.Err != nil {
				t.Fatal(a.Err)
			}
		}
	})
}
