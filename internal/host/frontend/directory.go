package frontend

import (
	"cmp"
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/host/sentinel"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/gossip"
	"github.com/chordkv/chord/rpc/resp"
)

// Directory describes the servers of the ring to Redis Cluster and Sentinel clients. It lists the servers that gossip
// shows. All servers report the same address for a server, or clients would count that server several times.
type Directory struct {
	Identity  node.Identity         // of this process
	Addr      string                // where others reach it
	Advertise string                // HOST or HOST:PORT where clients find its door; "": Addr says where
	Core      *node.Process         // for the placement of keys
	Gossip    func() *gossip.Gossip // nil as long as there is none
	Ask       func(ctx context.Context, addr string) (serves bool)
	Live      *node.Live

	ListenHost string             // the IP address on which this server listens for other servers
	Ports      PortMap            // for Sentinel clients
	Sentinel   *sentinel.Sentinel // nil if this server has none

	changes atomic.Uint64 // of what follows

	mu   sync.Mutex
	door gossip.Door         // of this process
	port int                 // of its door for clients of clusters, if it has one
	lost map[string]liveness // processes that may be gone, by address

	standalone gossip.Standalone // of this server
	single     string            // the address of its stand-alone listener, even if that is not advertised
	replica    string            // the same for its replica listener
}

var _ resp.Ring = (*Directory)(nil)

// Open records the address of a listener. Cluster clients are sent to the cluster listener if there is one.
func (d *Directory) Open(setting, addr string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if setting == RespSingle || setting == RespReplica || setting == RespSentinel {
		d.openStandalone(setting, addr)
		return
	}
	if d.door.Cluster || setting == Memcached {
		return
	}
	d.door = gossip.Door{Addr: announced(addr, d.Addr, d.Advertise), Cluster: setting == RespCluster}
	d.port = 0
	if d.door.Cluster {
		d.port = portOf(addr)
	}
	d.changes.Add(1)
}

// Door returns what others are told of this process: nothing without a Directory.
func (d *Directory) Door() gossip.Door {
	if d == nil {
		return gossip.Door{}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.door
}

// Processes implements resp.Ring.
func (d *Directory) Processes() []resp.Process {
	var others []gossip.Member
	if g := d.Gossip(); g != nil {
		others = g.Members()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	self := processOf(gossip.Member{Identity: d.Identity, Addr: d.Addr, Door: d.door})
	self.Port = cmp.Or(self.Port, d.port)
	list := []resp.Process{self}
	for _, m := range others {
		if p := processOf(m); p.Port != 0 && m.Identity.Process != d.Identity.Process && d.lost[m.Addr] != unreachable {
			list = append(list, p)
		}
	}
	return list
}

// processOf puts together what a process says of itself.
func processOf(m gossip.Member) resp.Process {
	p := resp.Process{Cluster: m.Door.Cluster, Port: portOf(m.Door.Addr)}
	for _, r := range m.Nodes() {
		p.Nodes = append(p.Nodes, r.ID)
	}
	if p.Port != 0 {
		if p.Host, _, _ = net.SplitHostPort(m.Door.Addr); p.Host == "" {
			p.Host, _, _ = net.SplitHostPort(m.Addr)
		}
	}
	return p
}

// Changes implements resp.Ring.
func (d *Directory) Changes() uint64 {
	n := d.changes.Load()
	if g := d.Gossip(); g != nil {
		c := g.Counts()
		n += 1 + c.Joined.Load() + c.Changed.Load() + c.Dead.Load() + c.Left.Load()
	}
	return n
}

// Placement implements resp.Ring.
func (d *Directory) Placement() ring.Placement { return d.Core.Placement() }

// Lost takes in that a connection to a process has broken, or that it has not answered a call. When one dies, gossip
// takes seconds to say so, but clients have lost it too, and ask at once where to go. So it is left out until it
// answers, or has gone for gossip as well. life is that of this process.
func (d *Directory) Lost(life context.Context, addr string) {
	if d == nil || !d.setLiveness(addr, probing) {
		return
	}
	d.Live.Go(func() {
		defer d.setLiveness(addr, reachable)
		for d.shown(addr) && !d.Ask(life, addr) {
			d.setLiveness(addr, unreachable)
			if d.Live.Sleep(life, probeInterval) != nil {
				return
			}
		}
	})
}

// probeInterval is between two questions to a process that does not answer.
const probeInterval = time.Second

// What is known of a process that may be gone.
type liveness byte

const (
	reachable   liveness = iota // nothing, or that it is there
	probing                     // it is asked
	unreachable                 // it does not answer
)

// setLiveness changes what is known of a process. It reports whether nothing was known before.
func (d *Directory) setLiveness(addr string, is liveness) (first bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.lost[addr]
	switch {
	case is == probing && was != reachable:
		return false
	case is == reachable:
		delete(d.lost, addr)
	default:
		if d.lost == nil {
			d.lost = map[string]liveness{}
		}
		d.lost[addr] = is
	}
	d.changes.Add(1)
	return was == reachable
}

// shown reports whether gossip shows the process at an address.
func (d *Directory) shown(addr string) bool {
	g := d.Gossip()
	return g != nil && slices.ContainsFunc(g.Members(), func(m gossip.Member) bool { return m.Addr == addr })
}
