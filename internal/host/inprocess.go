package host

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// Ring is a set of servers in one program that start as a complete ring.
type Ring []*process

// StartRing starts the servers and gives them correct routing tables at once. When ctx ends, all of them are about to
// stop, so none announces its shutdown.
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
	for i, id := range founderIDs(cfgs, o) {
		own := o
		own.id = id
		if cfgs[i].MaxMemory != cfgs[0].MaxMemory { // a different limit cannot be shared
			own.capacity = cfgs[i].capacity()
		}
		p, err := startInProcess(ctx, cfgs[i], own)
		if err != nil {
			return r, err
		}
		r = append(r, p)
		members = append(members, p.core.Nodes()...)
	}
	if len(r) == 1 {
		if err = r[0].member.joiner().Enter(ctx); err == nil { // as one that waits for no others: it serves alone
			r[0].checkUpgrade(ctx)
		}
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

// startInProcess starts one of several servers in this program, all of which stop when ctx ends.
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
		if err := p.upgrade.Assume(); err != nil {
			return err
		}
	}
	return nil
}

// Run keeps all processes going until stop ends or one of them breaks; one that an operator makes leave goes alone.
func (r Ring) Run(stop, now context.Context) error { return (&Lab{Ring: r}).Run(stop, now) }

// Run is the function Run of a process that has been started.
func (p *process) Run(stop, now context.Context) error { return p.run(stop, now, p.runGossip) }

// runGossip is the main task of a server that knows all its peers from the start.
func (p *process) runGossip(life context.Context) error {
	var tasks sync.WaitGroup
	p.startTasks(life, &tasks, doorsOpen)
	p.startTasks(life, &tasks, inRing)
	tasks.Wait()
	return nil
}
