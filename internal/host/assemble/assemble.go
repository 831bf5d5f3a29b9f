// Package assemble connects the layers of one server. Both package host and the tests' rings use it, so a connection
// that is made here cannot be missing from a test. It does not import the frontends, because their own tests need it.
package assemble

import (
	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/host/faults"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/channels"
)

// Parts holds what differs between a real server and one of a test. All fields except Events are required.
type Parts struct {
	Local  *rpc.Local
	Peers  *rpc.Peers // for Local; it must not have sent an RPC yet
	Store  contract.Store
	Clock  *node.Timekeeper
	Events node.Events // New sets Gone and GoneMatters

	Upgrade     contract.Upgrade
	Fence       *restoring.Fence
	Connections *connlimit.Budget

	// Prepare is called before anything else can use the core. It restores the core's saved state, and returns the
	// options of the RPC server. New sets the option Channels.
	Prepare func(core *node.Process) (rpc.ServerOptions, error)
}

// Server is a server that neither listens nor belongs to a ring yet.
type Server struct {
	Core     *node.Process
	Channels *channels.Bus
	RPC      *rpc.Server
	Lateness *load.Lateness // measures until the Runtime of Parts.Clock is closed
}

// New assembles a server. The caller stops its components.
func New(p Parts) (s Server, err error) {
	var in contract.InModule
	p.Local.Format, p.Local.Upgraded = p.Upgrade, p.Upgrade.Complete
	p.Local.Internal(in).SetFence(p.Fence)

	// The bus exists before the server owns any key.
	p.Events.Gone = func(key []byte, expired bool) { s.Channels.Gone(key, expired) }
	p.Events.GoneMatters = func() bool { return s.Channels.Heeded() }
	peers, store := faults.Peers(p.Peers.Internal(in)), faults.Store(p.Store)
	s.Core, err = node.New(p.Local.Config, p.Local.Identity, p.Local.Addr, peers, p.Clock, store, p.Events)
	if err != nil {
		return Server{}, err
	}
	s.Core.SetDataFormat(func() int { return p.Upgrade.Step().Format() })
	s.Core.Internal(in).EnforceLimits(p.Upgrade)
	s.Core.Internal(in).Restore().SetFence(p.Fence)
	s.Lateness = load.WatchLateness(p.Clock, p.Local.Internal(in).WarnLate)
	s.Core.Internal(in).SetLateness(s.Lateness)
	p.Local.Internal(in).SetLateness(s.Lateness)
	options, err := p.Prepare(s.Core)
	if err != nil {
		s.Core.Stop()
		return Server{}, err
	}

	s.Channels = channels.New(channels.Setup{Addr: p.Local.Addr, Process: s.Core, Peers: p.Peers})
	options.Channels = s.Channels
	s.RPC = rpc.NewServer(p.Local, s.Core, options)
	s.RPC.Internal(in).ShareBudget(p.Connections)
	s.RPC.Internal(in).EnableScripts()
	return s, nil
}
