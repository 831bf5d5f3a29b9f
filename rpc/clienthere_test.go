package rpc_test

import (
	"context"
	"net"
	"testing"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// A process in the same program goes on with a write when the client has its answer, for replicas that are slower. So
// it has a key and a value of its own: the caller may change both.
func TestHereKeepsWhatWasWritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := serve(t, &stub{}, rpc.ServerOptions{})
		var kept node.Op
		cfg := rpc.DefaultClientConfig(s.addr)
		cfg.Here = &rpc.Here{
			Addr: s.addr,
			Do:   func(_ context.Context, op node.Op) (node.Result, error) { kept = op; return node.Result{}, nil },
			Dial: func(ctx context.Context) (net.Conn, error) { return dialRaw(ctx, s.addr) },
		}
		c, err := rpc.NewClient(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		key, value := []byte("key"), []byte("value")
		if _, err := c.Put(t.Context(), key, value, node.LevelQuorum); err != nil {
			t.Fatal(err)
		}
		clear(key)
		clear(value)
		if string(kept.Key) != "key" || string(kept.Value) != "value" {
			t.Errorf("the process has %q = %q now", kept.Key, kept.Value)
		}
	})
}
