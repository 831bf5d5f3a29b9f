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

// Internal is for Chord's own packages. Other modules cannot call it.
func (d *Door) Internal(contract.InModule) internals { return internals{d} }

type internals struct{ *Door }

// ReplicaSession is like SingleSession, but reports the role of a replica. The session still runs every command.
func (d internals) ReplicaSession(c net.Conn) door.Session {
	s := d.session(c, true)
	s.replica = true
	return s
}

// ShareScripts connects the script cache to those of the other servers. Call it before the first connection.
func (d internals) ShareScripts(p *node.Process, s *server.Server, others *peers.Peers) {
	call := func(ctx context.Context, addr string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
		return peers.Script(ctx, others, addr, request)
	}
	d.ringScripts = scriptsearch.New(p.Addr(), d.scripts, p, call)
	server.RegisterScripts(s, d.ringScripts)
}
