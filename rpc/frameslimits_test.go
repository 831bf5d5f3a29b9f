package rpc_test

import (
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
)

// As many clients are served as may be connected, however many connections each of them has. One more is told so, but
// may ask about anything that is not a key.
func TestMaxClientsAreServed(t *testing.T) {
	const most = 3
	for name, test := range map[string]struct {
		opts rpc.ServerOptions
		pass *access.Pass
	}{
		"plaintext": {rpc.ServerOptions{MaxClients: most}, nil},
		"encrypted": {rpc.ServerOptions{MaxClients: most, Access: access.NewGuard(certificates(ringKeys, 1))}, passOf(t, ringKeys, everything)},
	} {
		runBubble(t, name, func(t *testing.T) {
			s := serve(t, &stub{}, test.opts)
			ctx := within(t, 10*time.Second)
			for i := range most {
				if _, err := newClient(t, s.addr, test.pass).Put(ctx, key(i), []byte("v"), node.LevelQuorum); err != nil {
					t.Errorf("client %d of %d: %v", i+1, most, err)
				}
			}
			conn, err := link.NewConn(s.addr, append(link.DialOptions(1<<20), link.WithPass(test.pass)...)...)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := link.Greeting(ctx, s.addr, conn); err != nil {
				t.Errorf("one more client asks who is there: %v", err)
			}
			if _, err := link.Invoke(ctx, s.addr, chordv1.NewKVServiceClient(conn).Get, &chordv1.GetRequest{Key: key(0)}); !errors.Is(err, access.ErrCrowded) {
				t.Errorf("one more client reads a key: got %v, want %v", err, access.ErrCrowded)
			}
		})
	}
}

// Clients of one name find room, with two connections each, but not any number of them.
func TestClientsOfOneName(t *testing.T) {
	guard := access.NewGuard(certificates(ringKeys, 1))
	for i := range 2 * 256 {
		if _, err := guard.Enter(access.Token{Grant: everything}, "", nil); err != nil {
			t.Fatalf("connection %d: %v", i+1, err)
		}
	}
	if _, err := guard.Enter(access.Token{Grant: everything}, "", nil); !errors.Is(err, access.ErrCrowded) {
		t.Errorf("one more connection: got %v, want %v", err, access.ErrCrowded)
	}
}
