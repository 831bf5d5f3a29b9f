package experiment

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"

	"github.com/chordkv/chord/sim"
)

// mostEpisodes is the number of episodes up to which a plot stays readable.
const mostEpisodes = 200

// episodePlot marks faults and storms behind the lines of a time series.
type episodePlot struct {
	episodes []sim.Episode
	kinds    []string // in the order of their first episodes
	per      float64  // seconds per unit of the x-axis
	style    draw.TextStyle
}

// markEpisodes adds the episodes of a run to the figures, which must have the time of the series as their x-axis.
func markEpisodes(figures []*Figure, s *Series, episodes []sim.Episode) {
	if len(episodes) == 0 {
		return
	}
	marks := &episodePlot{episodes: episodes[:min(len(episodes), mostEpisodes)]}
	_, marks.per = timeUnit(s)
	for _, e := range marks.episodes {
		if !slices.Contains(marks.kinds, e.Kind) {
			marks.kinds = append(marks.kinds, e.Kind)
		}
	}
	caption := "Dashed lines and shading mark these events: " + strings.Join(marks.kinds, ", ") + "."
	if len(episodes) > mostEpisodes {
		caption += fmt.Sprintf(" Only the first %d of %d are marked.", mostEpisodes, len(episodes))
	}
	for _, f := range figures {
		f.episodes, f.Caption = marks, strings.TrimSpace(f.Caption+" "+caption)
	}
}

// DataRange implements plot.DataRanger, so that the x-axis includes episodes after the last point of a line.
func (m episodePlot) DataRange() (xmin, xmax, ymin, ymax float64) {
	xmin, xmax = math.Inf(1), math.Inf(-1)
	for _, e := range m.episodes {
		xmin, xmax = min(xmin, e.Begin.Seconds()/m.per), max(xmax, e.End.Seconds()/m.per)
	}
	return xmin, xmax, math.Inf(1), math.Inf(-1)
}

// Plot implements plot.Plotter. It labels the first episode of each kind, each at its own height.
func (m episodePlot) Plot(c draw.Canvas, p *plot.Plot) {
	x, _ := p.Transforms(&c)
	for _, e := range m.episodes {
		left, right := x(e.Begin.Seconds()/m.per), x(e.End.Seconds()/m.per)
		c.FillPolygon(faint, []vg.Point{{X: left, Y: c.Min.Y}, {X: left, Y: c.Max.Y}, {X: right, Y: c.Max.Y}, {X: right, Y: c.Min.Y}})
	}
	labeled := 0
	for _, e := range m.episodes {
		left := x(e.Begin.Seconds() / m.per)
		c.StrokeLine2(draw.LineStyle{Color: ink, Width: 0.5, Dashes: []vg.Length{3, 3}}, left, c.Min.Y, left, c.Max.Y)
		if labeled < len(m.kinds) && e.Kind == m.kinds[labeled] {
			labeled++
			at := vg.Point{X: min(left+3, c.Max.X-m.style.Width(e.Kind)), Y: c.Max.Y - vg.Length(labeled)*m.style.Height(e.Kind)}
			c.FillText(m.style, at, e.Kind)
		}
	}
}
