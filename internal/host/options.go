package host

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/gossip"
)

// Options is what a process gets from the program that it is in.
type Options struct {
	Log        zerolog.Logger
	Version    string                 // of the program, which others are told
	Collectors []prometheus.Collector // of the program, which /metrics shows too
	Launch     gossip.Launch          // how to start the program again; empty: nobody is told
	Profiles   http.Handler           // of the program, at /debug/pprof/ for operators; nil: there are none

	Listener   net.Listener          // for nodes and clients, in place of Config.Listen; it is closed with the process
	SpareDoors bool                  // go on without a door whose address is in use
	AnyGossip  bool                  // gossip at a free port if the one after that for nodes is in use, and none was chosen
	Registerer prometheus.Registerer // gets the metrics, labeled with the address of the process, as long as it runs; nil: they are for /metrics alone
	Outside    func(err error)       // told why the process is not a member yet, whenever it has tried; nil: nobody is
	Listening  func()                // called when the process answers at its addresses, member or not; nil: nobody is
	MayBegin   func() error          // returns why the process must not begin a new ring, though it may join one; nil: it may
	Ready      func(here *rpc.Here)  // called when the process has become a member, also when it had to start over

	// Founded is told when the process has begun an encrypted ring: its secrets, and a token by which others join it for
	// an hour.
	Founded func(secrets []access.Secret, joins access.Token, addr string)

	RenewCertificates time.Duration // of an encrypted ring; 0: daily

	Lab       *Lab            // that the process is in; nil: none
	capacity  *store.Capacity // for the records of all processes of a Ring in memory
	processes int             // of a Ring, which share what the program can have
	ringStop  context.Context // ends when the whole ring stops, which is in this program; nil: it is not
}
