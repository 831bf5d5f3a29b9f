package host

import (
	"math/rand/v2"
	"runtime"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/host/segments"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// programID identifies this operating system process, whose CPU time all of its servers share.
var programID = rand.Uint64()

// observer returns what answers Observe. The response includes the server's inventory if the request asks for it.
func (p *process) observer(m *rpc.Metrics) rpc.Observer {
	return func(request *chordv1.ObserveRequest) *chordv1.ObserveResponse {
		response := p.witness.Observe(request)
		response.Forced = p.replica.Status()
		if wanted := request.GetInventory(); wanted != nil {
			response.Inventory = p.inventory(m, wanted.GetSegments())
		}
		return response
	}
}

func (p *process) inventory(m *rpc.Metrics, withSegments bool) *chordv1.Inventory {
	nodes := p.core.Status().Nodes
	inventory := &chordv1.Inventory{
		Zone: p.cfg.Zone, Successors: uint32(p.cfg.Successors), GraceMs: p.core.Grace().Milliseconds(),
		ForgetDeadMs: p.cfg.ForgetDead.Milliseconds(), RepairRate: int64(p.cfg.RepairRate),
		RoundTripUs: p.medianRoundTrip(nodes).Microseconds(), SyncUs: p.meanSync().Microseconds(),
		Usage: p.usage(m), // read first, so that it excludes the work for the segments
	}
	if p.gossipListener != nil {
		inventory.GossipPaceMs = p.cfg.GossipPace.Milliseconds()
	}
	if withSegments {
		inventory.Segments = p.segments(nodes)
	}
	return inventory
}

func (p *process) usage(m *rpc.Metrics) *chordv1.Usage {
	u := &chordv1.Usage{
		Program: programID, UptimeNs: int64(time.Since(p.started)), Cores: uint32(runtime.GOMAXPROCS(0)), SentBytes: int64(m.SentBytes()),
	}
	user, system := platform.CPUTime()
	u.CpuNs = int64(user + system)
	done := p.activity.Totals()
	u.Reads, u.Writes = int64(done.Reads), int64(done.Writes)
	return u
}

// medianRoundTrip returns the median round-trip time to the successors of the nodes, or 0 if none is known.
func (p *process) medianRoundTrip(nodes []node.NodeStatus) time.Duration {
	var trips []time.Duration
	for _, n := range nodes {
		for _, s := range n.View.Succs {
			if trip := p.core.RoundTrip(s.Addr); trip > 0 && s.Addr != p.local.Addr {
				trips = append(trips, trip)
			}
		}
	}
	if len(trips) == 0 {
		return 0
	}
	slices.Sort(trips)
	return trips[len(trips)/2]
}

// meanSync returns how long a write waits for the disk on average.
func (p *process) meanSync() time.Duration {
	disk := p.data.Pebble()
	if disk == nil || p.cfg.Sync != "always" {
		return 0
	}
	syncs := disk.Metrics().WALSyncs
	return time.Duration(syncs.Sum / float64(max(syncs.Count, 1)) * float64(time.Second))
}

// segments counts the records in the key ranges of the nodes. It returns nil if the store cannot be read.
func (p *process) segments(nodes []node.NodeStatus) []*chordv1.Segment {
	var arcs []ring.Arc
	for _, n := range nodes {
		if n.Serving {
			arcs = append(arcs, n.View.Arc())
		}
	}
	counted, err := segments.Of(p.data.Records, arcs)
	if err != nil {
		p.log.Warn().Err(err).Msg("cannot count the records of this server's key ranges")
		return nil
	}
	list := make([]*chordv1.Segment, len(counted))
	for i, s := range counted {
		list[i] = &chordv1.Segment{Arc: &chordv1.Arc{After: s.Arc.After[:], Through: s.Arc.Through[:]}, Records: s.Records, Bytes: s.Bytes}
	}
	return list
}
