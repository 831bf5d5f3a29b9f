package host

import (
	"context"
	"errors"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
)

// enableOffline makes a peer pass the operations of its users through setaside.Offline.
func (p *process) enableOffline() {
	if p.forced.offline == nil {
		return
	}
	clients := &offlineClients{p.forced.offline}
	p.localClient.offline = clients
	p.server.Internal(contract.InModule{}).EnableOffline(clients)
}

// offlineClients implements forced.Offline.
type offlineClients struct{ *setaside.Offline }

// Do reports a missing quorum also if the peer has not found its ring since its start. Clients would otherwise take the
// peer for one that is about to be ready, and retry until their timeout.
func (o offlineClients) Do(ctx context.Context, op node.Op) (node.Result, error) {
	r, err := o.Offline.Do(ctx, op)
	if errors.Is(err, node.ErrNotReady) && !errors.Is(err, node.ErrUnknown) && o.Copy.Offline() {
		return r, errNeedsQuorum
	}
	return r, err
}

var errNeedsQuorum = errlike.New(node.ErrKeysClosed, "this peer works offline, but the operation needs a quorum")
