package sentinel

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/rpc/door"
)

// Server describes a server of the ring. Its addresses have the form HOST:PORT, and are empty if the server does not
// advertise such a port.
type Server struct {
	ID       string
	Addr     string // for other servers
	Single   string // the stand-alone Redis port
	Replica  string // like Single, but it reports the role of a replica
	Sentinel string
}

// Ring is what a Sentinel needs to know about the ring. Databases are numbered as on the stand-alone port.
type Ring interface {
	// Servers returns the servers that are believed to be up, starting with the local server.
	Servers() []Server
	// Changes returns a number that changes whenever the result of Servers may have changed.
	Changes() uint64
	// Replicas returns the Server.Addr of the other replicas of the local server's keys, even of those that are down.
	Replicas() []string
	// Owners returns the Server.Addr of a database's owner, followed by those of the owner's successors.
	Owners(ctx context.Context, db int) ([]string, error)
	// Available reports whether the local server can read a database from a quorum.
	Available(ctx context.Context, db int) bool
}

// Config configures a Sentinel.
type Config struct {
	Ring  Ring
	Names []Name     // see ParseNames
	Keys  *door.Keys // only for authentication
	Log   zerolog.Logger
}

// Sentinel is the Sentinel of one server. It is safe for concurrent use.
type Sentinel struct {
	cfg      Config
	resolved chan struct{} // closed when every database has a master
	lastID   atomic.Int64  // of a session
	roster   roster

	mu       sync.Mutex // never held while a session is locked
	masters  [door.Databases]master
	sessions map[*session]struct{}
}

// master is the server that is named for a database.
type master struct {
	Server
	epoch int // counts the changes
}

// New returns a Sentinel. Its sessions answer once Run has found the masters.
func New(cfg Config) *Sentinel {
	return &Sentinel{cfg: cfg, resolved: make(chan struct{}), sessions: make(map[*session]struct{})}
}

func (s *Sentinel) master(db int) master {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.masters[db]
}

// Master returns the address that the Sentinel names for a database, or "" if it has not found one yet.
func (s *Sentinel) Master(db int) string { return s.master(db).Single }

// setMaster names a server for a database, and announces the change to subscribers.
func (s *Sentinel) setMaster(db int, to Server) {
	s.mu.Lock()
	from := s.masters[db]
	s.masters[db] = master{to, from.epoch + 1}
	s.mu.Unlock()
	if from.Single == "" || from.Single == to.Single {
		return
	}
	s.cfg.Log.Debug().Int("database", db).Str("from", from.Single).Str("to", to.Single).Msg("naming another server as the master")
	for _, name := range s.cfg.Names {
		if name.Database != db {
			continue
		}
		// node-redis reacts only to +sdown, because it subscribes to "switch-master" without the plus sign.
		s.publish(name, "+sdown", fmt.Sprintf("master %s %s", name.Text, spaced(from.Single)))
		s.publish(name, switchMaster, fmt.Sprintf("%s %s %s", name.Text, spaced(from.Single), spaced(to.Single)))
	}
}

const switchMaster = "+switch-master"

// publish sends an event about a master name to its subscribers.
func (s *Sentinel) publish(name Name, channel, message string) {
	s.mu.Lock()
	sessions := slices.Collect(maps.Keys(s.sessions))
	s.mu.Unlock()
	for _, c := range sessions {
		c.publish(name, channel, message)
	}
}

func split(addr string) (host, port string) {
	host, port, _ = net.SplitHostPort(addr) // the Ring returns valid addresses
	return host, port
}

// spaced writes an address as events do.
func spaced(addr string) string {
	host, port := split(addr)
	return host + " " + port
}
