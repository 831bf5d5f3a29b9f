package rehearsal

import (
	"math"
	"slices"
)

// amount is the data in a part of the ring. Its numbers are fractional, because part of a segment may be meant.
type amount struct {
	records, bytes float64
	share          float64 // fraction of all records; in a ring without records, fraction of all positions
	clustered      float64 // the part of records that is in clusters
}

func (a *amount) add(b amount) { *a = a.plus(b, 1) }

// plus returns a + factor × b.
func (a amount) plus(b amount, factor float64) amount {
	return amount{a.records + factor*b.records, a.bytes + factor*b.bytes, a.share + factor*b.share, a.clustered + factor*b.clustered}
}

// clusterDensity is the multiple of the ring's mean density from which a segment counts as a cluster. A cluster is so
// narrow that it moves to another server as a whole. Its keys usually share a hash tag.
const clusterDensity = 100

// distribution says how much data lies between any two positions.
type distribution struct {
	origin  uint64   // where the first segment starts
	ends    []uint64 // of each segment, as distances from the origin
	sums    []amount // sums[i] is the data in the segments before segment i
	total   amount
	largest amount // the largest cluster
}

func newDistribution(segments []Segment, growth float64) *distribution {
	var records float64
	for _, s := range segments {
		records += float64(s.Records)
	}
	if records == 0 {
		return &distribution{ends: []uint64{math.MaxUint64}, sums: []amount{{}, {share: 1}}, total: amount{share: 1}}
	}
	d := &distribution{sums: []amount{{}}}
	d.origin, _ = parsePosition(segments[len(segments)-1].Through)
	var start uint64
	for i, s := range segments {
		through, _ := parsePosition(s.Through)
		end := through - d.origin
		if i == len(segments)-1 {
			end = math.MaxUint64
		}
		a := amount{records: growth * float64(s.Records), bytes: growth * float64(s.Bytes), share: float64(s.Records) / records}
		if a.share > clusterDensity*fraction(end-start) {
			if a.clustered = a.records; a.records > d.largest.records {
				d.largest = a
			}
		}
		d.total.add(a)
		d.ends, d.sums, start = append(d.ends, end), append(d.sums, d.total), end
	}
	return d
}

// fraction returns the share of the ring that a distance covers.
func fraction(distance uint64) float64 { return math.Ldexp(float64(distance), -64) }

// between returns the data in the key range (after, through]. Equal ends stand for the whole ring.
func (d *distribution) between(after, through uint64) amount {
	after, through = after-d.origin, through-d.origin
	a := d.upTo(through).plus(d.upTo(after), -1)
	if through <= after {
		a.add(d.total)
	}
	return a
}

// upTo returns the data within a distance from the origin.
func (d *distribution) upTo(distance uint64) amount {
	i, _ := slices.BinarySearch(d.ends, distance)
	var start uint64
	if i > 0 {
		start = d.ends[i-1]
	}
	return d.sums[i].plus(d.sums[i+1].plus(d.sums[i], -1), float64(distance-start)/float64(d.ends[i]-start))
}
