package resp

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/internal/redis/lua"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/channels"
	"github.com/chordkv/chord/rpc/door"
)

// Config is what a Door needs.
type Config struct {
	Keys       *door.Keys
	Channels   *channels.Bus // nil: clients hear only what others publish here
	MaxValue   int           // bytes of a value
	AllowFlush bool          // FLUSHDB and FLUSHALL delete everything
	Version    string        // of this program, for INFO
	Ring       Ring          // for clients of Redis Cluster; nil: this process alone

	Status  func() node.Status // of this process, for INFO; nil: that has none of it
	Metrics *door.Metrics      // nil: nothing is counted
}

// Door serves the Redis clients of a process: it has what their connections share.
type Door struct {
	cfg      Config
	keys     *door.Keys
	commands commands
	clients  clients
	stats    stats
	sizes    sizes

	collections collection.Sizes

	waitQueues waitQueues
	batches    batchQueues
	scripts    *lua.Scripts
	queued     atomic.Int64 // bytes of commands that wait for EXEC
	table      atomic.Pointer[slots]
	tabling    sync.Mutex // one makes a new one
	routes     [len(routeNames)]atomic.Int64
	started    time.Time
}

// New returns a Door without connections.
func New(cfg Config) *Door {
	if cfg.Channels == nil {
		cfg.Channels = channels.New(channels.Setup{})
	}
	if cfg.Ring == nil {
		cfg.Ring = alone{}
	}
	return &Door{
		cfg: cfg, keys: cfg.Keys, collections: collection.SizesFor(cfg.MaxValue), commands: newCommands(tables, cfg.Metrics), waitQueues: waitQueues{keys: cfg.Keys}, batches: batchQueues{queues: make(map[queueKey][]*keySteps)}, scripts: lua.New(), started: time.Now(),
	}
}

// ClusterSession is Session for clients of Redis Cluster, which know where keys are.
func (d *Door) ClusterSession(c net.Conn) door.Session {
	s := d.session(c)
	s.cluster = true
	return s
}

// Session begins to serve a connection. Others may close it: CLIENT KILL.
func (d *Door) Session(c net.Conn) door.Session { return d.session(c) }

func (d *Door) session(c net.Conn) *session {
	s := &session{door: d, client: d.clients.add(c), visitor: d.keys.Visitor(c)}
	s.parser.maxBulk = d.cfg.MaxValue
	s.subscriber.Teller, _ = c.(door.Teller) // as all connections of a door.Server are
	return s
}
