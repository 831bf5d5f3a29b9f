package realrun

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// Run is the outcome of playing a Recording on real servers.
type Run struct {
	Logs []experiment.File // one for each host

	history
	began    time.Time
	readBack []*sim.Operation // a final get of each key that has an acknowledged put
	load     load
	exits    []error
}

// Err returns an error if a server exited unexpectedly, or if keys were lost although the scenario checks its data.
func (r *Run) Err() error {
	err := errors.Join(r.exits...)
	if r.scenario.Checks.Data && r.keys.Lost > 0 {
		err = errors.Join(err, fmt.Errorf("the real ring lost acknowledged writes of %d keys", r.keys.Lost))
	}
	return err
}

// Play repeats a recording in real time, on processes of the program chordd. The scenario must not be [Unplayable].
// When Play returns, all of those processes have exited and their data has been removed. With an error, the Run has
// only its logs.
func Play(ctx context.Context, r *Recording, chordd string, tls bool) (*Run, error) {
	if r.peak > maxServers {
		return &Run{}, fmt.Errorf("the ring grows to %d servers, but at most %d real servers can run at once", r.peak, maxServers)
	}
	c := &cluster{chordd: chordd, flags: flags(r.scenario), vnodes: r.scenario.VNodes}
	p := &player{Run: &Run{history: history{scenario: r.scenario}}, cluster: c}
	err := c.found(ctx, r, tls)
	if err == nil {
		err = p.play(ctx, r)
	}
	err = errors.Join(err, ctx.Err(), c.close())
	for host := range c.ports {
		p.Logs = append(p.Logs, experiment.File{Name: fmt.Sprintf("server-%d.log", host)})
	}
	for _, s := range c.all() {
		p.Logs[s.host].Data = append(p.Logs[s.host].Data, s.log.Bytes()...)
		if err := context.Cause(s.life); errors.Is(err, errExited) {
			p.exits = append(p.exits, err)
		}
	}
	if err != nil {
		return &Run{Logs: p.Logs}, fmt.Errorf("real ring: %w", err)
	}
	return p.Run, nil
}

// player fills a Run.
type player struct {
	*Run
	cluster *cluster
	client  *rpc.Client
}

func (p *player) play(ctx context.Context, r *Recording) error {
	if err := p.dial(); err != nil {
		return err
	}
	defer p.client.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	p.began = time.Now()
	var tasks sync.WaitGroup
	for host, steps := range r.steps {
		if host < r.founders {
			steps = steps[1:]
		}
		tasks.Go(func() {
			for _, st := range steps {
				err := p.sleepUntil(ctx, st.at)
				if err == nil {
					err = p.cluster.apply(ctx, host, st)
				}
				if err != nil {
					fail(err)
					return
				}
			}
		})
	}
	tasks.Go(func() {
		for _, at := range sampleTimes(p.scenario) {
			if err := p.sleepUntil(ctx, at); err != nil {
				return
			}
			p.samples = append(p.samples, p.cluster.sample())
		}
	})
	tasks.Go(func() { p.load = p.watchLoad(ctx) })
	for _, o := range r.ops {
		if err := p.sleepUntil(ctx, o.Begin); err != nil {
			break
		}
		op := &sim.Operation{Workload: o.Workload, Kind: o.Kind, From: o.From, Key: o.Key, ID: o.ID, Value: o.Value, Level: o.Level, Preload: o.Preload, Begin: o.Begin}
		p.ops = append(p.ops, op)
		tasks.Go(func() { p.perform(ctx, op) })
	}
	tasks.Wait()

	p.readAll(ctx)
	markStale(slices.Concat(p.ops, p.readBack))
	p.keys.Written = len(p.readBack)
	for _, get := range p.readBack {
		if get.Stale {
			p.keys.Lost++
		} else if failed(get) {
			p.keys.Unavailable++
		}
	}
	return context.Cause(ctx)
}

func (p *player) sleepUntil(ctx context.Context, at time.Duration) error {
	return pace.Sleep(ctx, at-time.Since(p.began))
}
