package segments

import (
	"math"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	// A key range is divided until no part has more than 1/resolution of all counted records, or more than fewRecords.
	resolution, fewRecords = 512, 16
	// point is the share of the ring below which a range is not divided. A virtual node practically never lands in it.
	point = 1.0 / (1 << 32)
	// Adjacent parts are merged if their counts differ from an even spread by at most this many standard deviations.
	deviations = 4
	// One call of Of reads about this many records or bytes to estimate sizes, but at least one record per segment.
	sampleRecords, sampleBytes = 2048, 32 << 20
)

// Store is the part of node.Store that Of reads.
type Store interface {
	Digest(arcs []ring.Arc) ([]node.Summary, error)
	List(arc ring.Arc, from node.Cursor, limit int) ([]node.Entry, error)
	GetAt(at ring.ID, key []byte) (node.Record, bool, error)
}

// Segment is a key range in which records are spread about evenly.
type Segment struct {
	Arc     ring.Arc
	Records int64 // including tombstones
	Bytes   int64 // sum of node.Record.Size, estimated from a sample
}

// Of returns segments that cover exactly the given key ranges. No segment spans two of the ranges.
func Of(store Store, arcs []ring.Arc) ([]Segment, error) {
	ranges, err := count(store, arcs)
	if err != nil {
		return nil, err
	}
	var total int64
	for _, r := range ranges {
		total += r.Records
	}
	most := max(fewRecords, total/resolution)
	var all []Segment
	for _, r := range ranges {
		parts, err := divide(store, nil, r, most)
		if err != nil {
			return nil, err
		}
		all = append(all, merge(parts, most)...)
	}
	for i := range all {
		if err := weigh(store, &all[i], sampleRecords/len(all), sampleBytes/len(all)); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func count(store Store, arcs []ring.Arc) ([]Segment, error) {
	sums, err := store.Digest(arcs)
	if err != nil {
		return nil, err
	}
	counted := make([]Segment, len(arcs))
	for i, arc := range arcs {
		counted[i] = Segment{Arc: arc, Records: int64(sums[i].Count)}
	}
	return counted, nil
}

// divide appends the parts of s to parts, in ring order. A part that has more than most records is a point.
func divide(store Store, parts []Segment, s Segment, most int64) ([]Segment, error) {
	if s.Records <= most || s.Arc.Share() <= point {
		return append(parts, s), nil
	}
	children, err := count(store, s.Arc.Split(2))
	for _, child := range children {
		if parts, err = divide(store, parts, child, most); err != nil {
			break
		}
	}
	return parts, err
}

// merge joins adjacent parts of about the same density. It ignores differences of less than half of most records.
func merge(parts []Segment, most int64) []Segment {
	merged := parts[:1]
	for _, next := range parts[1:] {
		last := &merged[len(merged)-1]
		sum := float64(last.Records + next.Records)
		share := next.Arc.Share() / (last.Arc.Share() + next.Arc.Share())
		if math.Abs(float64(next.Records)-sum*share) <= deviations*math.Sqrt(sum*share*(1-share))+float64(most)/2 {
			last.Arc.Through, last.Records = next.Arc.Through, last.Records+next.Records
		} else {
			merged = append(merged, next)
		}
	}
	return merged
}

// weigh estimates s.Bytes from a sample that is limited by a number of records and a number of bytes. The sample comes
// from several places, because neighboring records may belong to one collection.
func weigh(store Store, s *Segment, records, bytes int) error {
	if s.Records == 0 {
		return nil
	}
	places := s.Arc.Split(2)
	var sampled, size int
	for i, place := range places {
		entries, err := store.List(place, node.Cursor{}, max(1, records/len(places)))
		if err != nil {
			return err
		}
		for _, e := range entries {
			if sampled > 0 && size >= bytes*(i+1)/len(places) {
				break
			}
			r, ok, err := store.GetAt(e.Place, e.Key)
			if err != nil {
				return err
			}
			if ok {
				sampled, size = sampled+1, size+r.Size()
			}
		}
	}
	if sampled > 0 {
		s.Bytes = int64(float64(s.Records) * float64(size) / float64(sampled))
	}
	return nil
}
