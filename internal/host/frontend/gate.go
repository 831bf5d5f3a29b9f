package frontend

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/pace"
)

const (
	// unreadyGrace is how long a server must fail every readiness check before it disconnects its clients. A failover
	// takes less time, and commands wait for it.
	unreadyGrace = 3 * time.Second
	// withdrawAfter leaves gossip the time to spread, so that disconnected clients are not directed here again.
	withdrawAfter = unreadyGrace / 2
	// checkInterval is the time between the checks of a ready server, and recheckInterval that of an unready one.
	checkInterval   = time.Second
	recheckInterval = 100 * time.Millisecond
	// minCheckInterval delays a requested check, so that many failed commands share one.
	minCheckInterval = 20 * time.Millisecond
	checkTimeout     = 2 * time.Second

	// heartbeat is how often the Gate notes that the server is running.
	heartbeat = 250 * time.Millisecond
	// shortPause is the length from which a pause of the server may be the reason why a command has failed.
	shortPause = time.Second
)

// GateConfig configures a Gate.
type GateConfig struct {
	// Problem returns why the server is not ready, or "" if it is ready. It may call other servers.
	Problem func(context.Context) string
	// Doubtful reports whether the server's own state suggests a problem. While it reports false, a ready server without
	// clients is not checked, so an idle ring has no additional traffic.
	Doubtful func() bool
	// Advertise is called after each check. It tells other servers whether to direct Sentinel and Cluster clients here.
	Advertise func(open bool)
	Timeout   time.Duration // of a Redis command
	Log       zerolog.Logger
}

// Gate disconnects the clients of a server that cannot serve, and closes its ports until it can. Client libraries and
// TCP load balancers move to another server after a broken or refused connection, but never after an error reply.
//
// The Gate also closes after a pause that is longer than the timeout of a Redis command. By then, clients have given up
// on the commands that wait in the sockets, and may have sent them to another server. Running those commands late could
// overwrite newer values. A door.Server prevents that after shorter pauses too, but only on Linux.
type Gate struct {
	cfg       GateConfig
	longPause time.Duration
	reopenLog zerolog.Logger // limited to one message a minute
	created   time.Time
	wake      chan struct{} // asks for a check
	stopped   chan struct{} // closed when Run has returned

	// Sessions read these without a lock. The times count from created, and 0 stands for none.
	epoch   atomic.Uint64 // odd while the Gate is closed
	running atomic.Int64  // the last heartbeat
	trouble atomic.Int64  // the last failed check, or the end of the last pause
	clients atomic.Int64
	dropped atomic.Bool // a session has closed its connection instead of failing a command, since the last check

	checked atomic.Pointer[chan struct{}] // closed after the next check that begins

	mu    sync.Mutex
	ports []*port
}

// NewGate returns an open Gate.
func NewGate(cfg GateConfig) *Gate {
	g := &Gate{
		cfg: cfg, longPause: max(cfg.Timeout, DefaultRespTimeout), created: time.Now(),
		reopenLog: cfg.Log.Sample(&zerolog.BurstSampler{Burst: 1, Period: time.Minute}),
		wake:      make(chan struct{}, 1), stopped: make(chan struct{}),
	}
	next := make(chan struct{})
	g.checked.Store(&next)
	return g
}

// Closed reports whether the server refuses clients, or is about to after a pause. A nil Gate is open.
func (g *Gate) Closed() bool { return g != nil && (g.pause() >= g.longPause || g.closed()) }

func (g *Gate) closed() bool { return g.epoch.Load()%2 == 1 }

// requestCheck makes Run check the server soon. It does not block.
func (g *Gate) requestCheck() { pace.Wake(g.wake) }

// Run opens and closes the Gate until ctx ends. The Gate then stays as it is. Run may be called only once.
func (g *Gate) Run(ctx context.Context) {
	defer close(g.stopped)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { g.watchForPauses(ctx) })
	var unready time.Duration // for which every check has failed
	for {
		began, suspect := time.Now(), unready > 0 || g.closed()
		requested := g.waitForCheck(ctx, suspect)
		if ctx.Err() != nil {
			return
		}
		if !suspect && !requested && g.clients.Load() == 0 && !g.cfg.Doubtful() {
			continue
		}
		if unready == 0 {
			began = time.Now()
		}
		dropped := g.dropped.Swap(false)
		problem := g.check(ctx)
		if ctx.Err() != nil {
			return
		}
		if problem == "" {
			unready = 0
		} else { // a pause of this server must not use up the grace period
			unready += min(max(time.Since(began), time.Nanosecond), shortPause)
		}
		// A client that was dropped reconnects at once, and would be dropped again and again until the grace period ends.
		// Celery's worker gives up after a few such rounds, but it keeps retrying a port that refuses it.
		if unready >= unreadyGrace || unready > 0 && dropped {
			g.close(problem)
		}
		g.cfg.Advertise(unready < withdrawAfter && !g.closed())
	}
}

// waitForCheck waits until the next check is due. It reports whether requestCheck was called.
func (g *Gate) waitForCheck(ctx context.Context, suspect bool) (requested bool) {
	interval := checkInterval
	if suspect {
		interval = recheckInterval
	}
	select {
	case <-g.wake:
		time.Sleep(minCheckInterval)
		return true
	case <-time.After(interval):
	case <-ctx.Done():
	}
	return false
}

// check checks the server's readiness, and opens the Gate if the server is ready.
func (g *Gate) check(ctx context.Context) (problem string) {
	next := make(chan struct{})
	defer close(*g.checked.Swap(&next))
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	epoch := g.epoch.Load()
	problem = g.cfg.Problem(ctx)
	if problem != "" {
		g.trouble.Store(g.now())
	} else if epoch%2 == 1 { // a check that began before the Gate closed proves nothing
		g.open()
	}
	return problem
}

// watchForPauses closes the Gate after a long pause. It cannot share a goroutine with the checks, because they block.
func (g *Gate) watchForPauses(ctx context.Context) {
	defer g.running.Store(0)
	g.beat()
	for range pace.Every(ctx, heartbeat) {
		g.beat()
	}
}

func (g *Gate) beat() {
	now := g.now() // first, so that a pause in this function is noticed by the next call
	pause := g.pause()
	if pause >= shortPause {
		g.trouble.Store(now)
	}
	if pause >= g.longPause {
		g.close("the server was paused for " + pause.Round(100*time.Millisecond).String())
		g.requestCheck()
	}
	g.running.Store(now)
}

// now returns the time in the form of the Gate's fields.
func (g *Gate) now() int64 { return int64(time.Since(g.created)) + 1 }

// pause returns how long the heartbeat has been overdue. After a pause, sessions may run before the heartbeat does.
func (g *Gate) pause() time.Duration {
	last := g.running.Load()
	if last == 0 {
		return 0
	}
	return time.Duration(g.now()-last) - heartbeat
}

// atFault reports whether a command that has just failed may have failed because of this server, rather than because
// of its key. It waits for a readiness check if necessary.
func (g *Gate) atFault() bool {
	if g.troubled() {
		return true
	}
	checked := *g.checked.Load()
	g.requestCheck()
	select {
	case <-checked:
		return g.troubled()
	case <-g.stopped:
		return true
	}
}

// noteDropped reports that a session has closed its connection because the server was at fault.
func (g *Gate) noteDropped() {
	g.dropped.Store(true)
	g.requestCheck()
}

// troubled reports whether the server was unready or paused within the timeout of a command.
func (g *Gate) troubled() bool {
	if g.closed() || g.pause() >= shortPause {
		return true
	}
	last := g.trouble.Load()
	return last != 0 && time.Duration(g.now()-last) <= g.longPause
}

func (g *Gate) close(why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed() {
		return
	}
	clients := g.clients.Load()
	g.epoch.Add(1)
	for _, p := range g.ports {
		p.suspend()
	}
	for _, p := range g.ports { // only now, so that no client reconnects or is sent here by this server's Sentinel
		p.server.Disconnect()
	}
	g.cfg.Log.Warn().Str("reason", why).Int64("connections", clients).
		Msg("this server cannot serve, so it disconnects its Redis and memcached clients and refuses new ones until it is ready")
}

// open reopens the ports. If another socket has taken one of them, the Gate stays closed until the next check.
func (g *Gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	var errs error
	for _, p := range g.ports {
		errs = errors.Join(errs, p.bind())
	}
	if errs != nil {
		for _, p := range g.ports {
			p.suspend()
		}
		g.reopenLog.Error().Err(errs).Msg("this server is ready, but cannot reopen a port for its clients; retrying")
		return
	}
	g.epoch.Add(1)
	for _, p := range g.ports {
		p.resume()
	}
	g.cfg.Log.Info().Msg("this server is ready, and accepts Redis and memcached clients again")
}
