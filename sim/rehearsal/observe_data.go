package rehearsal

import (
	"cmp"
	"encoding/hex"
	"math"
	"slices"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// fittingRounds is how often the estimates for uncounted key ranges are adjusted to the servers' totals.
const fittingRounds = 1000

// piece is a part of the ring that lies within one key range, and within one reported segment or none.
type piece struct {
	through        uint64
	set            []int
	counted        bool
	records, bytes float64
}

// readData fills r.Data from the segments that the servers have counted, and estimates the rest of the ring. The first
// servers of r must be those of o.Later.
func (o *Observation) readData(r *Ring) {
	var members []ring.Server
	for _, s := range r.Servers {
		member := ring.Server{VNodes: cmp.Or(s.VNodes, defaultVNodes), Zone: ring.ZoneOf(s.Zone), Addr: s.Addr}
		_, _ = hex.Decode(member.ID[:], []byte(s.ID)) // validated
		members = append(members, member)
	}
	pieces := o.cut(r.place(members, nil))
	if share := o.estimate(pieces, len(members)); share > 0 {
		r.assume("The records in %s of the ring could not be counted, because their owners are old or down. They are spread as evenly "+
			"as the servers' totals allow, and their size follows from the space that the stores use. "+
			"If many keys share a hash tag or a single-shard database, the figures can be far off.", percent(share))
	}
	for _, p := range pieces {
		r.Data = append(r.Data, Segment{formatPosition(p.through), int64(math.Round(p.records)), int64(math.Round(p.bytes))})
	}
}

func wirePosition(id []byte) uint64 {
	var full ring.ID
	copy(full[:], id)
	return position(full)
}

// cut divides the ring at all nodes and at the ends of all segments, and distributes each segment over its pieces.
// While the ring changes, segments can overlap, and the one that was read last wins.
func (o *Observation) cut(p *placement) []piece {
	var segments []*chordv1.Segment
	for _, s := range o.Later {
		segments = append(segments, s.GetInventory().GetSegments()...)
	}
	var cuts []uint64
	for _, n := range p.nodes {
		cuts = append(cuts, position(n.ID))
	}
	for _, s := range segments {
		cuts = append(cuts, wirePosition(s.GetArc().GetAfter()), wirePosition(s.GetArc().GetThrough()))
	}
	slices.Sort(cuts)
	cuts = slices.Compact(cuts)
	pieces := make([]piece, len(cuts))
	for i, at := range cuts {
		owner, _ := slices.BinarySearchFunc(p.nodes, at, func(n ring.Ref, at uint64) int { return cmp.Compare(position(n.ID), at) })
		pieces[i] = piece{through: at, set: p.sets[owner%len(p.nodes)]}
	}
	for _, s := range segments {
		after, through := wirePosition(s.GetArc().GetAfter()), wirePosition(s.GetArc().GetThrough())
		i, _ := slices.BinarySearch(cuts, after)
		for done := false; !done; done = cuts[i] == through {
			i = (i + 1) % len(cuts)
			part := width(pieces, i) / fraction(through-after-1)
			pieces[i].counted, pieces[i].records, pieces[i].bytes = true, part*float64(s.GetRecords()), part*float64(s.GetBytes())
		}
	}
	return pieces
}

// width returns the share of the ring that a piece covers.
func width(pieces []piece, i int) float64 {
	return fraction(pieces[i].through - pieces[(i+len(pieces)-1)%len(pieces)].through - 1)
}

// estimate fills in the pieces that were not counted, and returns the share of the ring that they cover. It starts from
// an even spread, and repeatedly scales each piece by how far the totals of its replicas are from the reported ones.
func (o *Observation) estimate(pieces []piece, servers int) (share float64) {
	missing := make([]float64, servers) // records of each server that no counted piece explains
	for i, s := range o.Later {
		missing[i] = float64(s.GetStatus().GetRecords())
	}
	var open []*piece
	for i := range pieces {
		p := &pieces[i]
		if !p.counted {
			p.records = width(pieces, i)
			open, share = append(open, p), share+p.records
			continue
		}
		for _, s := range p.set {
			missing[s] -= p.records
		}
	}
	for range fittingRounds {
		modeled := make([]float64, servers)
		for _, p := range open {
			for _, s := range p.set {
				modeled[s] += p.records
			}
		}
		for _, p := range open {
			p.records *= o.meanOver(p.set, func(s int) float64 { return max(0, missing[s]) / max(modeled[s], math.SmallestNonzeroFloat32) })
		}
	}
	for _, p := range open {
		p.bytes = p.records * o.meanOver(p.set, func(s int) float64 { return recordBytes(o.Later[s]) })
	}
	return share
}

// meanOver returns the mean of a value over the servers of a set that have responded, or 0 if none has.
func (o *Observation) meanOver(set []int, value func(server int) float64) float64 {
	var sum, n float64
	for _, s := range set {
		if s < len(o.Later) {
			sum, n = sum+value(s), n+1
		}
	}
	return sum / max(n, 1)
}

// recordBytes returns the mean size of a server's records. For an old server, it divides the space in use, which
// depends on the store's overhead, logs and compression.
func recordBytes(s *chordv1.ObserveResponse) float64 {
	var records, bytes int64
	for _, segment := range s.GetInventory().GetSegments() {
		records, bytes = records+segment.GetRecords(), bytes+segment.GetBytes()
	}
	if status := s.GetStatus(); records == 0 {
		records, bytes = status.GetRecords(), max(status.GetDiskBytes(), status.GetMemoryBytes())
	}
	return max(float64(bytes)/float64(max(records, 1)), float64(node.Record{}.Size()))
}
