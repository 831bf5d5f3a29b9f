package host

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/ring"
)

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

// What a Lab refuses.
var (
	ErrNoSuchProcess = errors.New("this process is not running a server with that ID")
	ErrLastProcess   = errors.New("cannot kill the last server in the ring")
	ErrLabFull       = fmt.Errorf("%d servers are already running, which is the limit for one process", maxLab)
	errNotRunning    = errors.New("the ring has not started yet, or is stopping")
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
