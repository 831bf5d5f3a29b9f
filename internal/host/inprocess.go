package host

import (
	"context"
	"crypto/rand"
	"errors"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Ring is several processes in one program that were a ring from the start.
type Ring []*process

// StartRing starts the processes and makes them an ideal ring at once: all members are known. When ctx ends all are
// going to stop, and none has to tell the others.
func StartRing(ctx context.Context, cfgs []Config, o Options) (r Ring, err error) {
	defer func() {
		if err != nil {
			for _, p := range r {
				err = errors.Join(err, p.release())
			}
		}
	}()
	if o.capacity == nil {
		o.capacity = cfgs[0].capacity()
	}
	o.processes = len(cfgs)
	var members []ring.Ref
	for _, cfg := range cfgs {
		p, err := startInProcess(ctx, cfg, o)
		if err != nil {
			return r, err
		}
		r = append(r, p)
		members = append(members, p.core.Nodes()...)
	}
	if len(r) == 1 {
		err = r[0].member.joiner().Enter(ctx) // as one that waits for no others: it serves alone
	} else {
		err = r.assemble(members)
	}
	for _, p := range r {
		if err == nil {
			err = p.doors.open()
		}
	}
	return r, err
}

// startInProcess starts one of several processes in this program, all of which are going to stop when ctx ends.
func startInProcess(ctx context.Context, cfg Config, o Options) (*process, error) {
	o.Log = o.Log.With().Str("process", cfg.Listen).Logger()
	o.ringStop = ctx
	return startProcess(ctx, cfg, o, false)
}

// assemble makes a ring of the processes, which have these nodes.
func (r Ring) assemble(members []ring.Ref) error {
	var cluster rpc.ClusterID
	_, _ = rand.Read(cluster[:]) // never fails
	for _, p := range r {
		p.core.SetPlacement(p.member.joiner().Placement)
		if err := p.member.joiner().Around.SetCluster(cluster, nil); err != nil {
			return err
		}
	}
	all, err := node.NewMembership(members)
	if err != nil {
		return err
	}
	for _, p := range r {
		if err := p.core.Bootstrap(all); err != nil {
			return err
		}
	}
	return nil
}

// Run keeps all processes going until stop ends or one of them breaks; one that an operator makes leave goes alone.
func (r Ring) Run(stop, now context.Context) error { return (&Lab{Ring: r}).Run(stop, now) }

// Run is the function Run of a process that has been started.
func (p *process) Run(stop, now context.Context) error { return p.run(stop, now, p.runGossip) }

// runGossip is the life of a process that knows all others from the start.
func (p *process) runGossip(life context.Context) error {
	p.gossiper.run(life)
	return nil
}
