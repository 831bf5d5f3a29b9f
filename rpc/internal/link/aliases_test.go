package link

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/testutil/memnet"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

type advertiser struct {
	chordv1.UnimplementedRingServiceServer
	addr string
}

func (a advertiser) Hello(context.Context, *chordv1.HelloRequest) (*chordv1.HelloResponse, error) {
	return &chordv1.HelloResponse{Self: &chordv1.Process{Addr: a.addr}, PeerToPeer: true}, nil
}

func TestAliases(t *testing.T) {
	const advertised, alias, another, silent, refuses = "10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400", "silent", "refuses"
	for name, c := range map[string]struct {
		atAdvertised, atAlias string // what the server there advertises
		peer                  bool
		want                  string
	}{
		"both work":                         {advertised, advertised, true, advertised},
		"the advertised one is silent":      {silent, advertised, true, alias},
		"the advertised one refuses":        {refuses, advertised, true, alias},
		"another server has taken it":       {another, advertised, true, alias},
		"another server has the alias":      {silent, another, true, silent},
		"the peer has stopped":              {refuses, refuses, true, refuses},
		"a router refuses, the peer sleeps": {refuses, silent, true, silent},
		"not a peer":                        {silent, advertised, false, silent},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			for addr, says := range map[string]string{advertised: c.atAdvertised, alias: c.atAlias} {
				if says == refuses {
					continue
				}
				l, err := network.Listen("tcp", addr)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				if says != silent {
					server := grpc.NewServer()
					chordv1.RegisterRingServiceServer(server, advertiser{addr: says})
					go server.Serve(l)
					defer server.Stop()
				}
			}
			aliases := NewAliases(nil)
			aliases.Greeted(alias, &chordv1.HelloResponse{Self: &chordv1.Process{Addr: advertised}, PeerToPeer: c.peer})
			var got string
			for range 2 { // the first connection can lead to another server, and must then be closed
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				conn, err := aliases.Connect(ctx, advertised)
				cancel()
				time.Sleep(time.Second)
				switch {
				case errors.Is(err, platform.ECONNREFUSED):
					got = refuses
				case err != nil:
					got = silent
				default:
					defer conn.Close()
					got = conn.RemoteAddr().String()
					if _, err := conn.Write([]byte("P")); errors.Is(err, net.ErrClosed) != (got != c.want) {
						t.Errorf("a write to %s: %v, want only the connections to another server closed", got, err)
					}
				}
			}
			if got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}
