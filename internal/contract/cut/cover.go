package cut

import (
	"fmt"
	"slices"
	"strings"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// Piece is a key range that does not wrap around position 0, with the participant that has its records.
type Piece struct {
	Arc    ring.Arc
	Server int
}

// cover returns the reported key ranges in ascending order. It fails unless each position is in exactly one of them.
func cover(reports []Report) (pieces []Piece, _ error) {
	top := ring.FullArc().Through
	for i := range reports {
		for _, arc := range reports[i].Arcs {
			if arc.Through.Less(arc.After.Next()) {
				pieces = append(pieces, Piece{ring.Arc{After: arc.After, Through: top}, i})
				arc.After = top
			}
			pieces = append(pieces, Piece{arc, i})
		}
	}
	slices.SortFunc(pieces, func(a, b Piece) int { return a.Arc.After.Next().Compare(b.Arc.After.Next()) })
	if len(pieces) == 0 {
		return nil, errlike.New(kv.ErrConsistency, "found no owner with a quorum for any key range")
	}
	var gaps []ring.Arc
	previous := pieces[len(pieces)-1].Arc
	for i, p := range pieces {
		if i > 0 && !previous.Through.Less(p.Arc.After.Next()) {
			return nil, errlike.New(kv.ErrConsistency, "the key ranges %v and %v overlap, but have different owners", previous, p.Arc)
		}
		if p.Arc.After != previous.Through {
			gaps = append(gaps, ring.Arc{After: previous.Through, Through: p.Arc.After})
		}
		previous = p.Arc
	}
	if len(gaps) > 0 {
		return nil, errlike.New(kv.ErrConsistency, "found no owner with a quorum for %s", describe(gaps))
	}
	return pieces, nil
}

// describe names key ranges and their share of the ring.
func describe(arcs []ring.Arc) string {
	const maxNamed = 32
	var names []string
	share := 0.0
	for _, arc := range arcs {
		names = append(names, arc.String())
		share += arc.Share()
	}
	if len(names) > maxNamed {
		names = append(names[:maxNamed], fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	return fmt.Sprintf("these key ranges (%.3g%% of the ring): %s", 100*share, strings.Join(names, ", "))
}
