package resp

import (
	"context"
	"net"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/door"
	"github.com/chordkv/chord/rpc/internal/peers"
	"github.com/chordkv/chord/rpc/internal/scriptsearch"
	"github.com/chordkv/chord/rpc/internal/server"
)

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (d *Door) Internal(contract.InModule) internals { return internals{d} }

type internals struct{ *Door }

// ReplicaSession is like SingleSession, but reports the role of a replica. The session still runs every command.
func (d internals) ReplicaSession(c net.Conn) door.Session {
	s := d.session(c, true)
	s.replica = true
	return s
}

// Attach makes a frontend part of a server. Its commands then run at the owners of their keys and in the ring's data
// format, as far as upgrade allows, and it shares its scripts with the other servers. Attach overrides Config.Upgrade,
// Config.Programs and Config.OldServers. Call it before the first session. For memory, see Door.Runner.
func (d internals) Attach(core *node.Process, s *server.Server, others *peers.Peers, upgrade contract.Upgrade, memory *door.Memory) {
	d.cfg.Upgrade, d.cfg.Programs, d.cfg.OldServers = upgrade, upgrade.Complete, upgrade.OldAddrs
	d.collections.Upgrade = upgrade
	d.format, d.portableKey = upgrade, upgrade.Limits().Format8.Key
	d.fence = s.Internal(contract.InModule{}).Fence()
	core.SetRunner(d.Runner(memory), upgrade.Outdated)

	call := func(ctx context.Context, addr string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
		return peers.Script(ctx, others, addr, request)
	}
	d.ringScripts = scriptsearch.New(core.Addr(), d.scripts, core, call)
	s.Internal(contract.InModule{}).SetScripts(d.ringScripts)
}
