package experiment

import (
	"math"

	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

// drawRing draws a round figure, with the legend to its right, or below it in a narrow figure. The X of a point is its
// position on the circle, from 0 to 1. A Curve is drawn as chords from its first point to each of the others.
func (f *Figure) drawRing(c draw.Canvas, style draw.TextStyle) {
	const margin, legendRow vg.Length = 18, 16
	radius := c.Size().Y/2 - margin
	center := vg.Point{X: c.Min.X + radius + 2*margin, Y: c.Center().Y}
	legend := vg.Point{X: center.X + radius + 3*margin, Y: center.Y + legendRow}
	if c.Size().X < figureWidth*3/4 {
		below := legendRow * vg.Length(len(f.Lines))
		radius -= below / 2
		center = c.Center().Add(vg.Point{Y: below / 2})
		legend = vg.Point{X: c.Min.X + margin, Y: c.Min.Y + below - legendRow/2}
	}
	at := func(position float64, r vg.Length) vg.Point {
		sin, cos := math.Sincos(2 * math.Pi * position)
		return center.Add(vg.Point{X: r * vg.Length(sin), Y: r * vg.Length(cos)})
	}
	var circle vg.Path
	circle.Move(at(0.25, radius))
	circle.Arc(center, radius, 0, 2*math.Pi)
	c.SetLineStyle(draw.LineStyle{Color: faint, Width: 1})
	c.Stroke(circle)
	style.XAlign, style.YAlign = draw.XCenter, draw.YCenter
	for i, label := range []string{"0", "1/4", "1/2", "3/4"} {
		c.FillText(style, at(float64(i)/4, radius+margin*3/4), label)
	}
	style.XAlign = draw.XLeft
	for i, l := range f.Lines {
		if len(l.Points) == 0 {
			continue
		}
		color := palette[i%len(palette)]
		dot := draw.GlyphStyle{Color: color, Radius: 3, Shape: draw.CircleGlyph{}}
		line := draw.LineStyle{Color: color, Width: 1.2}
		if l.Mark == Curve {
			c.StrokeLine2(line, legend.X-6, legend.Y, legend.X+6, legend.Y)
		} else {
			c.DrawGlyphNoClip(dot, legend)
		}
		c.FillText(style, legend.Add(vg.Point{X: 12}), l.Name)
		legend.Y -= legendRow
		if len(l.Points) > mostMarked {
			dot.Radius = 1.5
		}
		for _, p := range l.Points {
			if l.Mark == Curve {
				c.StrokeLines(line, []vg.Point{at(l.Points[0].X, radius), at(p.X, radius)})
			} else {
				c.DrawGlyphNoClip(dot, at(p.X, radius))
			}
		}
	}
}
