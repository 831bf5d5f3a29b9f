package experiment

import (
	"fmt"

	"github.com/chordkv/chord/node"
)

func reportStretch(r *Report, p Params, settings [][]stretchPoint) {
	t := r.AddTable("stretch", fmt.Sprintf("Lookup stretch with %s nodes (table IV)", groupDigits(int64(p.Int("nodes")))),
		Column{Name: "network", Of: Given},
		Column{Name: "base", Of: Given, Doc: "finger base"},
		Column{Name: "candidates", Head: "s", Of: Given, Doc: "candidates per finger"},
		Column{Name: "wrong", Doc: "lookups that failed or returned a wrong node"},
		Column{Name: "style", Of: Given},
		Column{Name: "calls", Digits: 2, Doc: "mean RPCs per lookup, including the one to the owner"},
		Column{Name: "answered", Digits: 2, Doc: "median stretch until the owner responds"},
		Column{Name: "answered_p10", Head: "10th", Digits: 2, Doc: "10th percentile of the stretch until the owner responds"},
		Column{Name: "answered_p90", Head: "90th", Digits: 2, Doc: "90th percentile of the stretch until the owner responds"},
		Column{Name: "named", Digits: 2, Doc: "median stretch until the origin learns who the owner is"},
		Column{Name: "named_p10", Head: "10th", Digits: 2, Doc: "10th percentile of the stretch until the owner is named"},
		Column{Name: "named_p90", Head: "90th", Digits: 2, Doc: "90th percentile of the stretch until the owner is named"},
		Column{Name: "paper", Of: Paper, Digits: 1, Doc: "median stretch until the owner is named"},
		Column{Name: "paper_p10", Head: "10th", Of: Paper, Digits: 1},
		Column{Name: "paper_p90", Head: "90th", Of: Paper, Digits: 1},
		Column{Name: "verdict", Doc: "every lookup is correct; in the paper's network model with base 2, the median stretch until the owner is named is at most the paper's, and at most 1.5 for recursive lookups with 16 candidates"},
	)
	t.intervalsLast = true
	f := r.AddFigure("stretch", "Median stretch until the owner is named, base 2", Axis{Label: "candidates for each finger", Log2: true}, Axis{Label: "stretch", FromZero: true})
	lines := map[string]*Line{}
	line := func(name string, of Origin, mark Mark) *Line {
		if lines[name] == nil {
			lines[name] = f.AddLine(name, of, mark)
		}
		return lines[name]
	}
	for _, runs := range settings {
		pt, wrong := runs[0], total(runs, func(pt stretchPoint) int { return pt.Wrong })
		for _, style := range []node.Style{node.Iterative, node.Recursive} {
			var answered, named [3]Estimate
			for i := range named {
				answered[i] = across(runs, func(pt stretchPoint) float64 { return pt.Styles[style].Answered[i] })
				named[i] = across(runs, func(pt stretchPoint) float64 { return pt.Styles[style].Named[i] })
			}
			row := []any{
				pt.Network, pt.Base, pt.Candidates, wrong, style.String(),
				meanCell(runs, func(pt stretchPoint) float64 { return pt.Styles[style].Calls }),
				answered[0].cell(), answered[1].cell(), answered[2].cell(), named[0].cell(), named[1].cell(), named[2].cell(),
				nil, nil, nil, Demand(wrong == 0, "%d wrong", wrong),
			}
			if paper, ok := pt.paper(p, style); ok {
				most := paper[0]
				if pt.Candidates == 16 && style == node.Recursive {
					most = 1.5
				}
				row[12], row[13], row[14] = paper[0], paper[1], paper[2]
				row[15] = Demand(wrong == 0 && named[0].Mean <= most, "%.2f, at most %.1f", named[0].Mean, most)
			}
			t.Add(row...)
			if pt.Base == 2 {
				line(fmt.Sprintf("%v, %s", style, pt.Network), Ours, Curve).AddEstimate(float64(pt.Candidates), named[0])
				if paper, ok := pt.paper(p, style); ok {
					line(fmt.Sprintf("%v, %s, paper", style, pt.Network), Paper, Dots).Add(float64(pt.Candidates), paper[0])
				}
			}
		}
	}
}

// paper returns the figures of the paper, if it measured a ring with this network, size and finger base.
func (pt *stretchPoint) paper(p Params, style node.Style) (figures [3]float64, ok bool) {
	if pt.Network != netSpace || pt.Base != 2 || p.Int("nodes") != stretchNodes {
		return figures, false
	}
	for _, f := range tonTable4 {
		if f.candidates == pt.Candidates {
			if style == node.Recursive {
				return f.recursive, true
			}
			return f.iterative, true
		}
	}
	return figures, false
}
