package node

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/ring"
)

// ChosenError reports that a server with a provisional ID has chosen its final ID; see [Joiner.Choose]. The server has
// not entered a ring, promised anything or agreed to a bootstrap. The caller must store the new ID durably, replace the
// Process with one that has this ID, and call [Joiner.Enter] again.
type ChosenError struct {
	ID ring.ServerID
	// Servers is the number of other servers whose positions the choice took into account.
	Servers int
	// Err is set if the ring's positions could not be learned. The new ID is then as good as a random one.
	Err error
	// PeerToPeer is true if this server lacks Config.PeerToPeer, but all members that it has reached have it.
	PeerToPeer bool
	// PeerSettings holds the settings of the ring if all members that this server has reached have Config.PeerToPeer. It
	// is nil otherwise, and if all of them run an earlier release.
	PeerSettings *PeerSettings
}

func (e *ChosenError) Error() string {
	return fmt.Sprintf("the server must continue with the server ID %x", e.ID[:])
}

// errGathered ends the bootstrap of a server with a provisional ID, once it knows the other founders.
var errGathered = errors.New("the founders of the ring are known")

// choosing reports whether the server has yet to choose its ID.
func (j *Joiner) choosing() bool {
	_, known := j.Around.Cluster()
	return j.Choose > 0 && !known && j.Legacy == nil && ring.ServerID(j.Process.env.Identity.Process).Provisional()
}

// server describes a server to a ring.Layout.
func server(id Identity, addr string) ring.Server {
	return ring.Server{ID: id.Process, VNodes: id.VNodes, Zone: id.Zone, Addr: addr}
}

// chooseAsFounder chooses the ID with which the server starts a ring together with the given servers. Every founder
// computes the IDs of all founders and gets the same result, so they need no further messages.
func (j *Joiner) chooseAsFounder(founders []Candidate) *ChosenError {
	e := &j.Process.env
	servers := []ring.Server{server(e.Identity, e.Address)}
	for _, c := range founders {
		if c.Addr != e.Address {
			servers = append(servers, server(c.Process, c.Addr))
		}
	}
	chosen := ring.NewLayout(e.Config.Replicas, e.Config.Successors, nil).Found(servers)
	return &ChosenError{ID: chosen[0].ID, Servers: len(servers) - 1}
}

// chooseAsJoiner chooses the ID with which the server joins the ring of the given servers.
func (j *Joiner) chooseAsJoiner(ctx context.Context, members []Hello) error {
	e := &j.Process.env
	bounded, cancel := e.Runtime.WithTimeout(ctx, j.Choose)
	defer cancel()
	nodes, err := j.walk(bounded, members)
	if err == nil {
		nodes, err = j.awaitTurn(ctx, members, nodes)
	}
	peers := j.greetPeers(ctx, members, nodes)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	// Nodes at this server's address belong to a server that it replaces.
	nodes = slices.DeleteFunc(nodes, func(r ring.Ref) bool { return r.Addr == e.Address })
	replicas := e.Config.Replicas
	if len(peers) > 0 { // the positions must be even for the ring's replica sets, whose size the server is about to adopt
		replicas = min(peers[0].Replicas, e.Config.Successors+1)
	}
	layout := ring.NewLayout(replicas, e.Config.Successors, nodes)
	self, others := server(e.Identity, e.Address), len(layout.Shares())
	if e.Identity.Incarnation > 1 && !j.FreshID { // the data directory may be a copy, and no two servers may have the same Origin
		binary.BigEndian.PutUint64(self.ID[:], e.Runtime.Uint64())
	}
	return &ChosenError{
		ID: layout.Join(self).ID, Servers: others, Err: err,
		PeerToPeer: len(peers) > 0 && !e.Config.PeerToPeer, PeerSettings: safestSettings(peers),
	}
}
