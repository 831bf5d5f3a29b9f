package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/observe/dash"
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

// Lab is a Ring in this program that one can take apart while it runs, to see it heal: processes can be killed, and new
// ones started.
type Lab struct {
	Ring // as it was at the start

	settings func(index int) Config // returns the settings of a server; each index has its own addresses
	options  Options

	mu      sync.Mutex
	members []*labServer // by index; nil where no server is running
	run     func(index int, s *labServer, live func(context.Context) error)
	stop    context.Context // of the whole
}

// labServer is a server in a Lab.
type labServer struct {
	*process
	done   chan struct{} // closed when it has ended
	killed bool          // it ends
}

// maxLab is how many processes a Lab may have for another one to be started.
const maxLab = 256

// What a Lab refuses, as the dashboard reports it.
var (
	ErrNoSuchProcess = &dash.Problem{Status: http.StatusNotFound, Code: "NOT_FOUND", Message: "this process is not running a server with that ID"}
	ErrLastProcess   = &dash.Problem{Status: http.StatusConflict, Code: "LAST", Message: "cannot kill the last server in the ring"}
	ErrLabFull       = &dash.Problem{
		Status: http.StatusServiceUnavailable, Code: "CROWDED", Retryable: true,
		Message: fmt.Sprintf("%d servers are already running, which is the limit for one process", maxLab),
	}
	errNotRunning = errors.New("the ring has not started yet, or is stopping")
)

// StartLab is StartRing for n processes.
func StartLab(ctx context.Context, n int, settings func(index int) Config, o Options) (*Lab, error) {
	o.capacity = settings(0).capacity()
	l := &Lab{settings: settings}
	o.Lab, o.processes = l, n
	l.options = o
	cfgs := make([]Config, n)
	for index := range cfgs {
		cfgs[index] = settings(index)
	}
	var err error
	l.Ring, err = StartRing(ctx, cfgs, o)
	return l, err
}

// Run keeps all processes going until stop ends or one of them breaks; one that an operator makes leave, or that is
// killed, goes alone.
func (l *Lab) Run(stop, now context.Context) error {
	stop, end := context.WithCancelCause(stop)
	defer end(nil)
	var processes sync.WaitGroup
	var errs []error
	l.mu.Lock()
	l.stop = stop
	l.run = func(index int, s *labServer, live func(context.Context) error) { // with the lock
		l.members = append(l.members, make([]*labServer, max(0, index+1-len(l.members)))...)
		l.members[index] = s
		processes.Go(func() {
			err := s.process.run(stop, now, live)
			l.mu.Lock()
			defer l.mu.Unlock()
			if errs = append(errs, err); err != nil {
				end(err)
			}
			l.members[index] = nil
			close(s.done)
		})
	}
	for index, p := range l.Ring {
		l.run(index, &labServer{process: p, done: make(chan struct{})}, p.runGossip)
	}
	l.mu.Unlock()
	processes.Wait()
	return errors.Join(errs...)
}

// Start starts one more process, which joins the ring by itself. It returns its id and its address.
func (l *Lab) Start() (id, addr string, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	seeds := l.addrs()
	switch {
	case l.run == nil || l.stop.Err() != nil || len(seeds) == 0: // without any, Run may have ended
		return "", "", errNotRunning
	case len(seeds) >= maxLab:
		return "", "", ErrLabFull
	}
	options := l.options
	options.id = l.nextID()
	for index := range maxLab {
		if index < len(l.members) && l.members[index] != nil {
			continue
		}
		cfg := l.settings(index)
		cfg.Join = seeds
		p, err := startInProcess(l.stop, cfg, options)
		if platform.IsPortUnavailable(err) {
			continue
		}
		if err != nil {
			return "", "", err
		}
		l.run(index, &labServer{process: p, done: make(chan struct{})}, p.joinAndServe)
		return p.local.Identity.String(), p.local.Addr, nil
	}
	return "", "", ErrLabFull
}

// Kill ends the process with an id as if its machine were lost: it says nothing to the others, whoever waits for an
// answer gets none, and its records are gone.
func (l *Lab) Kill(id string) error {
	l.mu.Lock()
	at := slices.IndexFunc(l.members, func(s *labServer) bool { return s != nil && !s.killed && s.local.Identity.String() == id })
	if at < 0 || len(l.addrs()) == 1 {
		defer l.mu.Unlock()
		if at < 0 {
			return ErrNoSuchProcess
		}
		return ErrLastProcess
	}
	s := l.members[at]
	s.killed = true
	l.mu.Unlock()
	s.kill()
	<-s.done
	return nil
}

// addrs returns where those listen that run. It wants the lock.
func (l *Lab) addrs() (addrs []string) {
	for _, s := range l.members {
		if s != nil && !s.killed {
			addrs = append(addrs, s.local.Addr)
		}
	}
	return addrs
}

// nextID returns the final ID for a server that is added to the Lab. The caller must hold the lock.
func (l *Lab) nextID() ring.ServerID {
	if l.options.RandomIDs {
		return randomID()
	}
	var nodes []ring.Ref
	for _, s := range l.members {
		if s != nil && !s.killed {
			nodes = append(nodes, s.core.Nodes()...)
		}
	}
	cfg := l.settings(0)
	return cfg.layout(nodes).Join(cfg.newServer()).ID
}
