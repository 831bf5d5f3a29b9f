package host

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/gossip"
)

// Options holds what a server receives from the program that hosts it.
type Options struct {
	Log        zerolog.Logger
	Version    string                 // reported to other servers
	Collectors []prometheus.Collector // added to /metrics
	Launch     gossip.Launch          // how to restart the program; empty if unknown
	Profiles   http.Handler           // served at /debug/pprof/ on the admin port; may be nil

	Listener   net.Listener          // replaces Config.Listen, and is closed with the server
	SpareDoors bool                  // skip a door whose port is in use or forbidden
	AnyGossip  bool                  // use a free gossip port if the default one is in use or forbidden
	RandomIDs  bool                  // in a Ring or Lab, keep random server IDs instead of choosing even ones
	Registerer prometheus.Registerer // also receives the metrics, labeled with the server's address; may be nil
	Outside    func(err error)       // called after each failed attempt to join; may be nil
	Listening  func()                // called once the server accepts connections; may be nil
	Exposed    bool                  // warn that other machines can reach the server without encryption
	MayBegin   func() error          // can forbid creating a ring, but not joining one; may be nil
	Ready      func(here *rpc.Here)  // called when the server has joined, and again if it restarts with an empty store
	Offline    func(here *rpc.Here)  // called when a start of the server first works offline, even before Ready; may be nil
	NeverGuest bool                  // the server keeps an address of its own, although Config.ChosenListen is set

	// Founded is called when the server has created an encrypted ring, with its secrets and a join token that is valid
	// for an hour.
	Founded func(secrets []access.Secret, joins access.Token, addr string)

	// AsPeer turns on PeerToPeer, changes the defaults that depend on it, and replaces those with the ring's settings
	// unless they are nil. A Replicas of 0 replaces nothing. A new server applies AsPeer if it joins a peer-to-peer ring.
	// If AsPeer is nil, it adopts nothing.
	AsPeer func(Config, *node.PeerSettings) Config

	// BecamePeer is called when the server has adopted PeerToPeer. It may be nil.
	BecamePeer func()

	// AsksForToken means that the program responds to ErrNoToken by asking the user, so that error is not logged.
	AsksForToken bool

	// LastChance ends ExitTime before the operating system will kill the program. A stopping peer then abandons its handoff,
	// and announces its exit. It may be nil.
	LastChance context.Context

	RenewCertificates time.Duration // interval in an encrypted ring; 0 means daily

	// For tests that inject faults; both may be nil. TuneStore changes the options of a store on disk. Running receives a
	// function that stops the server without notifying its peers, and the store if it is on disk. It is called again if
	// the server changes its ID or starts over.
	TuneStore func(*store.PebbleOptions)
	Running   func(kill func(), records *store.Pebble)

	Machine address.Machine // for tests; Run replaces nil with the operating system

	Lab       *Lab              // the Lab that contains the server, if any
	capacity  *store.Capacity   // shared by all in-memory servers of a Ring
	processes int               // servers that share this program's memory and open files
	ringStop  context.Context   // ends when the whole Ring stops; nil outside a Ring
	id        ring.ServerID     // for a server that has no ID yet; zero means a random one
	place     address.Placement // set by Run
	walkTime  time.Duration     // replaces maxWalkTime if it is not zero

	clock func(*node.Live) node.Steadier // replaces the machine's clocks if it is not nil
}

// WithID returns the options with the final ID of a new server. Founders that share one program can thus choose their IDs
// once for all.
func (o Options) WithID(id ring.ServerID) Options {
	o.id = id
	return o
}
