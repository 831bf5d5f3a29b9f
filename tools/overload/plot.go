package main

import (
	"cmp"
	"context"
	"fmt"
	"image/color"
	"os"
	"strings"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"

	"github.com/chordkv/chord/tools/doors/servers"
)

// A system is one line of the plot.
type system struct {
	name  string
	color color.RGBA
	batch int                              // commands in each request
	run   func(func(workload) error) error // on new servers, so that no point inherits a backlog
}

// plotLoad plots the successful against the offered SET commands of Chord and Valkey, and prints the points.
func plotLoad(ctx context.Context, o *options) error {
	d := draw{
		protocol: "redis", command: "set @new x", wrap: "none", db: "ordinary", shape: "sustained", factor: o.fixed.factor,
		size: cmp.Or(o.fixed.size, 100), depth: cmp.Or(o.fixed.depth, 100), connections: cmp.Or(o.fixed.connections, 200),
	}
	data := newDataset("k", d.size)
	onChord := func(f func(workload) error) error {
		return threeServers.run(ctx, o, "plot", func(r *ring) error {
			w, err := prepare(ctx, r, d, data)
			if err != nil {
				return err
			}
			return f(w)
		})
	}
	p := plot.New()
	p.Title.Text = fmt.Sprintf("SET of %d bytes on three servers: %d connections, pipelines of %d", d.size, d.connections, d.depth)
	p.X.Label.Text, p.Y.Label.Text = "Offered (thousands per second)", "Successful (thousands per second)"
	p.Add(plotter.NewGrid())
	for _, s := range []system{
		{"Chord", color.RGBA{G: 0x66, B: 0xa6, A: 0xff}, 1, onChord},
		{"Valkey with WAITAOF 1 1", color.RGBA{R: 0xc8, G: 0x52, A: 0xff}, d.depth, func(f func(workload) error) error {
			return onValkey(ctx, data, d.depth, f)
		}},
	} {
		points, err := s.measure(ctx, o, d)
		if err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		line, dots, err := plotter.NewLinePoints(points)
		if err != nil {
			return err
		}
		line.Color, dots.Color = s.color, s.color
		p.Add(line, dots)
		p.Legend.Add(s.name, line, dots)
	}
	p.X.Min, p.Y.Min = 0, 0
	return p.Save(6.4*vg.Inch, 3.8*vg.Inch, o.plot)
}

func (s system) measure(ctx context.Context, o *options, d draw) (points plotter.XYs, err error) {
	var peak float64
	err = s.run(func(w workload) (err error) {
		if s.batch == 1 {
			peak, _, err = measurePeak(ctx, w, pipelineBytes/d.size)
			return err
		}
		// WAITAOF blocks its connection, so Valkey needs many connections to reach its peak.
		cr := newCrowd(ctx, w.request, w.addrs, d.connections)
		defer cr.close()
		peak = throughput(ctx, cr, draw{shape: "waiting", depth: 1}, 0, o.duration)
		return require(peak > 0, "no request has succeeded")
	})
	if err != nil {
		return nil, err
	}
	factors := []float64{0.25, 0.5, 0.75, 1, 1.5, 2, 3, 5}
	if d.factor != 0 {
		factors = []float64{d.factor}
	}
	d.depth /= s.batch
	for _, d.factor = range factors {
		err := s.run(func(w workload) error {
			cr := newCrowd(ctx, w.request, w.addrs, d.connections)
			offered, served := peak*d.factor*float64(s.batch), throughput(ctx, cr, d, peak, o.duration)*float64(s.batch)
			fmt.Printf("%s: offered %.0f/s, served %.0f/s | requests: %v\n", s.name, offered, served, cr.close())
			points = append(points, plotter.XY{X: offered / 1000, Y: served / 1000})
			return ctx.Err()
		})
		if err != nil {
			return nil, err
		}
	}
	return points, nil
}

// onValkey calls f with a primary and two replicas. A request is a whole pipeline, which succeeds when it is on two
// disks, like a write to Chord.
func onValkey(ctx context.Context, data dataset, depth int, f func(workload) error) error {
	var w workload
	var args []string
	for i := range 3 {
		dir, err := os.MkdirTemp("", "overload-")
		if err != nil {
			return err
		}
		defer os.RemoveAll(dir)
		p, addr, err := servers.DurableValkey(dir, args...)
		if err != nil {
			return err
		}
		defer p.Kill()
		if i == 0 {
			w.addrs, args = []string{addr}, append([]string{"--replicaof"}, strings.Split(addr, ":")...)
		}
	}
	if _, err := ask(ctx, w.addrs[0], split("set ready 1; waitaof 1 2 0", nil)...); err != nil {
		return err
	}
	var commands [][]string
	for i := range depth {
		commands = append(commands, []string{"set", fmt.Sprint(data.prefix, keyNumber, ":", i), data.value})
	}
	w.request = redisStream(append(commands, strings.Fields("waitaof 1 1 0")), max(1, data.keys*unloadedSpread/depth)).driver()
	return f(w)
}
