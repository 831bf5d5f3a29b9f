package doortest

import (
	"testing"

	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/host/assemble"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// Server is a server that is assembled like chordd, without its listeners, gossip and data directory.
type Server struct {
	assemble.Server
	Peers   *rpc.Peers
	Upgrade *Upgrade

	live *node.Live
}

// maxConnections is more than any test opens.
const maxConnections = 10_000

// NewServer returns a server that neither listens nor belongs to a ring yet. The caller must stop it.
func NewServer(t testing.TB, local *rpc.Local, records node.Store, options rpc.ServerOptions, peering ...rpc.PeersOption) *Server {
	t.Helper()
	s := &Server{Peers: rpc.NewPeers(local, peering...), Upgrade: newUpgrade(local.Config), live: node.NewLive()}
	options.Go = s.live.Go
	var err error
	s.Server, err = assemble.New(assemble.Parts{
		Local: local, Peers: s.Peers, Store: contract.StoreOf(records), Upgrade: s.Upgrade,
		Clock:       node.NewTimekeeper(s.live, local.Config.MaxClockAhead, func() {}), // all servers share one clock
		Fence:       restoring.NewFence(restoring.State{}, func(restoring.State) error { return nil }),
		Connections: connlimit.New(maxConnections, nil),
		Prepare: func(core *node.Process) (rpc.ServerOptions, error) {
			core.SetPlacement(defaults.Placement)
			return options, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Stop stops the server without notifying the others, as in a crash.
func (s *Server) Stop() {
	s.Channels.Close()
	s.RPC.Stop()
	s.Core.Stop()
	s.Peers.Close()
	s.live.Close()
}

// Local is the door.Local of a test's server. As in chordd, the frontends may reuse the operations that they pass to it.
type Local struct{ *node.Process }

var _ contract.OpReleaser = Local{}

// ReleasesOps implements contract.OpReleaser.
func (Local) ReleasesOps() {}

// Local returns the second argument of door.NewLocalKeys.
func (s *Server) Local() Local { return Local{s.Core} }
