package peers

import (
	"context"
	"errors"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
)

// Script calls ScriptService on the server at addr. It is not a method, because the methods of Peers are public.
//
// In an encrypted ring, a server of an earlier release denies a method that it does not know. It also logs the call,
// and closes a connection that keeps making such calls. That server is not asked again until it has reconnected.
func Script(ctx context.Context, p *Peers, addr string, request *chordv1.ScriptRequest) (*chordv1.ScriptResponse, error) {
	if r := p.find(addr); r != nil && r.deniesScripts.Load() {
		return nil, access.ErrDenied
	}
	response, err := ask(ctx, p, ring.Ref{Addr: addr}, chordv1.NewScriptServiceClient, chordv1.ScriptServiceClient.Script, request)
	if r := p.find(addr); r != nil && errors.Is(err, access.ErrDenied) {
		r.deniesScripts.Store(true)
	}
	return response, err
}
