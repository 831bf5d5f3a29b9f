package host

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/host/evict"
	"github.com/chordkv/chord/internal/host/frontend"
	"github.com/chordkv/chord/internal/host/losses"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/host/upgrade"
	"github.com/chordkv/chord/internal/load"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// env is what all parts of a process share: its settings, its log, and the protocol, which they are built around.
type env struct {
	cfg     Config
	options Options
	budget  budget
	started time.Time

	connections *connlimit.Budget // of the clients of all ports
	refused     atomic.Uint64     // clients, because of any limit on connections
	admission   *load.Admission   // of the requests of all ports; set with the RPC server

	log         zerolog.Logger
	logThrottle telemetry.Throttle

	live  *node.Live
	local *rpc.Local    // who the process is; nil until its data is open
	core  *node.Process // the protocol; nil until its data and its peers are there

	upgrade *upgrade.Tracker // whether all servers run a current release; nil until the data is open
	fence   *restoring.Fence

	losses    *losses.Ledger // nil until the data is open
	otherRing otherRing

	activity *activity.Tracker   // what clients are doing, for chord top
	counted  *telemetry.Counters // nil until the data is open
	cache    *evict.Cache        // nil unless a database is bounded

	directory *frontend.Directory // the topology reported to Redis Cluster clients; nil without frontends
	gate      *frontend.Gate      // disconnects clients while the server cannot serve; nil without frontends

	serving sync.WaitGroup // the goroutines that accept connections
	failed  chan error     // why the process cannot go on

	doorsListen atomic.Bool // the Redis and memcached listeners, which open after the join, accept connections

	identityDeleted atomic.Bool // chord.json is gone, and watchIdentity cannot rewrite it
}

// serve runs a server; that it ends with an error ends the process.
func (e *env) serve(f func() error) {
	e.serving.Go(func() {
		if err := f(); err != nil {
			e.fail(err)
		}
	})
}

// fail makes process.run return err. The first one wins.
func (e *env) fail(err error) {
	select {
	case e.failed <- err:
	default:
	}
}
