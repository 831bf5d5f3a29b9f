package peers

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/self"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// denier responds as an encrypted server of an earlier release does.
type denier struct {
	chordv1.UnimplementedScriptServiceServer
	calls atomic.Int64
}

func (d *denier) Script(context.Context, *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
	d.calls.Add(1)
	return nil, wire.ErrorToStatus(access.ErrDenied)
}

// A server that denies ScriptService is not asked again until it has restarted.
func TestOldServerIsNotAskedForScriptsAgain(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		p := NewPeers(&self.Local{Addr: "127.0.0.1:1", Config: node.DefaultConfig()}, WithConnectionLost(func(string) {}))
		defer p.Close()
		addr := "127.0.0.1:0"
		for start := range 2 {
			l, err := network.Listen("tcp", addr)
			if err != nil {
				t.Fatal(err)
			}
			addr = l.Addr().String()
			s, old := grpc.NewServer(), new(denier)
			chordv1.RegisterScriptServiceServer(s, old)
			go s.Serve(l)
			for range 20 {
				time.Sleep(time.Second)
				_, err = Script(t.Context(), p, addr, new(chordv1.ScriptRequest))
			}
			// The first denial is forgotten if it arrives before the remote has noticed its new connection.
			if got := old.calls.Load(); got < 1 || got > 2 || !errors.Is(err, access.ErrDenied) {
				t.Errorf("after start %d: got %d calls and %v, want one or two, and a denial", start, got, err)
			}
			s.Stop()
		}
	})
}
