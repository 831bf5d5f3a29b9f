package replica

import (
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// outline returns the hash of each record in each key range. If a range has more than detail.Records records, outline
// splits the range, and returns one hash for each subrange instead.
func outline(s kv.Store, arcs []ring.Arc, detail kv.Detail) ([]kv.Outline, error) {
	sums, err := s.Digest(arcs)
	if err != nil {
		return nil, err
	}
	outlines := make([]kv.Outline, len(arcs))
	var parts []ring.Arc
	for i, arc := range arcs {
		o := &outlines[i]
		if sums[i].Count > uint64(detail.Records) {
			o.Split = true
			split := arc.Split(detail.Bits)
			o.Hashes = make([]uint64, len(split))
			parts = append(parts, split...)
			continue
		}
		entries, err := s.List(arc, kv.Cursor{}, detail.Records)
		if err != nil {
			return nil, err
		}
		o.Hashes = make([]uint64, len(entries))
		for j, e := range entries {
			o.Hashes[j] = e.Hash
		}
	}
	if sums, err = s.Digest(parts); err != nil {
		return nil, err
	}
	for _, o := range outlines {
		if o.Split {
			for j := range o.Hashes {
				o.Hashes[j] = sums[j].Hash
			}
			sums = sums[len(o.Hashes):]
		}
	}
	return outlines, nil
}

// DetailFor returns how finely to outline the given number of key ranges. With few ranges, round trips dominate the
// cost, so each range is split into 16 parts and its records are listed early. With many ranges, bytes dominate, and a
// split into 4 parts finds a difference with fewer bytes.
func DetailFor(arcs int) kv.Detail {
	d := kv.Detail{Bits: 2, Records: min(max(kv.OutlineHashes/arcs, leafRecords), 256)}
	if arcs <= 64 {
		d.Bits = 4
	}
	return d
}

// leafRecords is the size limit for listing a key range record by record. Up to this number of records, listing their
// hashes takes fewer bytes than splitting the range further.
const leafRecords = 8
