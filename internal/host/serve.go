package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// restart says why a server restarts within the program. At most one field is set, and none if the server ends.
type restart struct {
	// A new server has chosen its final ID. It keeps its ports and its store; see adopt.
	chosen *node.ChosenError
	// A peer's machine has another address, or the peer starts or stops needing a relay. It restarts without a handoff,
	// because it is back at once, and other peers may not reach its old address.
	moved *address.Change
	// The ring was re-created without this server, which restarts with an empty store.
	leftOut bool
}

// restartFor returns the restart that the error of process.run calls for.
func restartFor(err error) (r restart) {
	if !errors.As(err, &r.chosen) && !errors.As(err, &r.moved) {
		r.leftOut = errors.Is(err, node.ErrLeftOut)
	}
	return r
}

// Run runs a server until stop ends, an operator makes it leave, or it fails. The shutdown is graceful until
// Config.StopTimeout has passed or now ends. In between, the server may restart; see the type restart.
func Run(stop, now context.Context, cfg Config, o Options) error {
	if o.id == (ring.ServerID{}) {
		o.id = firstID(cfg)
	}
	if o.Machine == nil {
		o.Machine = address.System{}
	}
	settings := func() address.Settings {
		s := cfg.addresses()
		s.NeverGuest, s.StartOffline = s.NeverGuest || o.NeverGuest, s.StartOffline && o.Listener == nil
		return s
	}
	o.place = address.First(settings())
	// Bound: the loop ends with stop.
	for over := false; ; {
		var placed bool
		if o.place, placed = address.Choose(stop, settings(), o.Machine, o.place, o.Log); !placed {
			return nil
		}
		p, err := startProcess(stop, cfg.at(o.place), o, over)
		if err != nil {
			return err
		}
		if o.Listening != nil {
			o.Listening()
		}
		err = p.run(stop, now, p.joinAndServe)
		if chosen := restartFor(err).chosen; chosen != nil {
			if p, err = p.adopt(stop, chosen, cfg); err != nil {
				return err
			}
			cfg = p.cfg.withAddressesOf(cfg) // a restart keeps what the server has adopted
			err = p.run(stop, now, p.joinAndServe)
		}
		o.Listener = nil
		switch why := restartFor(err); {
		case why.moved != nil:
			o.place, over = why.moved.Apply(settings(), o.place), false
		case why.leftOut && stop.Err() == nil:
			o.id, over = firstID(cfg), true
			if !settings().Roams() {
				cfg = p.withBoundAddresses(cfg)
			}
		default:
			return err
		}
	}
}

// withBoundAddresses returns cfg with the addresses that the peers and the hosting program already know.
func (p *process) withBoundAddresses(cfg Config) Config {
	cfg.Listen = p.listener.Addr().String()
	if p.gossipListener != nil {
		cfg.Gossip = p.gossipListener.Addr()
	}
	for _, d := range p.doors.all {
		*cfg.door(d.Setting) = d.Addr
	}
	return cfg
}

// stage is a point in a server's life at which it starts background tasks.
type stage int

const (
	started   stage = iota // the server answers RPCs
	doorsOpen              // its frontends accept clients, because it is in its ring or works offline
	inRing                 // it is a member of its ring
	joined                 // it is a member, and has found the ring by itself, unlike the servers of StartRing
)

// task is a background task. It returns when its context ends, if not before.
type task = func(context.Context)

// tasks returns the background tasks that the server starts at a stage.
func (p *process) tasks(at stage) []task {
	switch at {
	case doorsOpen:
		return []task{p.doors.run}
	case inRing:
		return []task{p.gossiper.run, p.upgrade.Run}
	case joined:
		return []task{p.clock.run}
	}
	tasks := []task{
		p.witness.Run,
		p.selfCheck.Run,
		p.losses.Run,
		p.newPageSweeper().run,
		p.failing(p.address.Run),
		func(ctx context.Context) { p.replica.Run(ctx, p.localClient.client) },
		func(ctx context.Context) { watchMemory(ctx, p.options.capacity, p.log) },
		func(ctx context.Context) {
			p.orphans.Run(ctx, p.localClient.client, p.core.Placement, func(err error) {
				p.log.Warn().Err(err).Msg("could not delete some pages (pieces) of an expired Redis collection; a later background cleanup will delete them")
			})
		},
	}
	if records := p.data.Pebble(); records != nil {
		tasks = append(tasks, p.data.WatchIdentity, func(ctx context.Context) { p.fallbacks.run(ctx, records, p.core.Status) })
	}
	if p.cache != nil {
		tasks = append(tasks, p.cache.Run)
	}
	return tasks
}

func (p *process) startTasks(life context.Context, group *sync.WaitGroup, at stage) {
	for _, run := range p.tasks(at) {
		group.Go(func() { run(life) })
	}
}

// failing returns a task whose error ends the server.
func (p *process) failing(run func(context.Context) error) task {
	return func(ctx context.Context) {
		if err := run(ctx); err != nil && ctx.Err() == nil {
			p.fail(err)
		}
	}
}

// joinAndServe joins the ring and opens the doors, and returns when life ends. A peer that works offline opens its doors
// without having joined.
func (p *process) joinAndServe(life context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	life, end := context.WithCancel(life)
	defer end()
	openDoors := sync.OnceValue(func() error {
		if err := p.doors.open(); err != nil {
			return err
		}
		p.startTasks(life, &tasks, doorsOpen)
		return nil
	})
	admitOffline := sync.OnceValue(func() error {
		err := openDoors()
		if err == nil && p.options.Offline != nil {
			p.options.Offline(p.Here())
		}
		return err
	})
	tasks.Go(func() {
		err := p.replica.WatchOffline(life, func() error {
			p.clock.acceptJump()
			return admitOffline()
		})
		if err != nil {
			p.fail(err)
		}
	})

	if err := p.enter(life); err != nil {
		return err
	}
	p.member.joiner().Remember()
	p.checkUpgrade(life)
	if err := openDoors(); err != nil {
		return err
	}
	p.logReady()
	if err := p.encryption.announceNewRing(p.options.Founded); err != nil {
		return err
	}
	if p.options.Ready != nil {
		p.options.Ready(p.Here())
	}
	p.startTasks(life, &tasks, inRing)
	p.startTasks(life, &tasks, joined)
	tasks.Wait()
	return nil
}

// run runs the server's background tasks and live until stop ends, the server leaves, or a component fails. Then it
// shuts down, gracefully until StopTimeout has passed or now ends. After a node.ChosenError the server is still up, and
// the caller must call adopt.
func (p *process) run(stop, now context.Context, live func(life context.Context) error) error {
	life, end := context.WithCancel(stop)
	defer context.AfterFunc(life, p.standing.beginStop)()
	var tasks sync.WaitGroup
	endTasks := func() {
		p.standing.beginStop()
		end()
		tasks.Wait()
	}
	if p.options.Running != nil {
		p.options.Running(p.kill, p.data.Pebble())
	}
	if records := p.data.Pebble(); records != nil {
		p.fallbacks.keep(records.Snapshot()) // before the server joins and starts to catch up
	}
	tasks.Go(func() { p.failing(live)(life) })
	p.startTasks(life, &tasks, started)

	var broken error
	select {
	case <-stop.Done():
		p.log.Info().AnErr("cause", context.Cause(stop)).Msg("stopping")
	case <-p.left:
		p.log.Info().Msg("left the ring; stopping")
	case <-p.killed:
		endTasks()
		return p.release()
	case broken = <-p.failed:
	case broken = <-p.data.Failed():
	}
	var fatal error
	switch why := restartFor(broken); {
	case why.chosen != nil:
		endTasks()
		return broken
	case why.moved != nil && why.moved.Moved:
		p.log.Info().Stringer("was", why.moved.Was).Msgf("restarting, because %v", broken)
		endTasks()
		return cmp.Or(p.release(), broken)
	case why.moved != nil:
		p.log.Info().Msgf("restarting, because %v", broken)
		endTasks()
		return cmp.Or(p.prepareRole(why.moved.Role), p.release(), broken)
	case why.leftOut:
		p.log.Warn().Err(broken).Msg("the ring was re-created without this server, so the server is restarting with an empty store")
	case broken != nil && !(p.options.AsksForToken && errors.Is(broken, ErrNoToken)):
		p.log.Error().Err(broken).Msg("fatal error; stopping")
		fatal = broken
	}
	endTasks()
	return errors.Join(broken, p.stop(now, fatal))
}

// ExitTime is how long a stopping server may still need when it no longer waits: to announce its exit to guests, to meet
// its neighbors, to announce its exit by gossip, and to close its store.
const ExitTime = address.ExitNoticeTimeout + 2*gossipLeaveTimeout + time.Second

// kill makes run stop the server at once, without notifying anyone.
func (p *process) kill() { p.killOnce.Do(func() { close(p.killed) }) }

// stop shuts the server down gracefully. It keeps serving while other servers take over its key ranges. Then it rejects
// new requests, finishes those in flight, hands off its data if it leaves the ring, and closes the store. After
// StopTimeout, or when now ends, the remaining steps no longer wait. fatal is the error for which the server stops, if any.
func (p *process) stop(now context.Context, fatal error) error {
	ctx, cancel := context.WithTimeout(now, p.cfg.StopTimeout)
	defer cancel()
	if p.cfg.PeerToPeer && p.options.LastChance != nil { // the announcement of its exit matters more than the handoff
		defer context.AfterFunc(p.options.LastChance, cancel)()
	}
	defer context.AfterFunc(ctx, p.end)() // ends a leave that an operator has begun, for which the server would wait
	wasMember := p.core.Ready()
	ringStops := func() bool { return p.options.ringStop != nil && p.options.ringStop.Err() != nil }
	var receivers []string
	if !ringStops() {
		receivers = p.member.planHandoff(ctx, p.address.CheckNotSoleRelay)
	}
	if !p.cfg.mustLeave() && receivers == nil && p.core.Ready() {
		p.member.stepAside(ctx, p.reach.LongestRoundTrip())
	}
	p.server.SetDraining(true)
	p.doors.stop(ctx)
	var err error
	switch {
	case p.cfg.mustLeave():
		if err = p.member.leave(ctx, p.core.Leave); errors.Is(err, errNotMember) {
			p.log.Warn().Msg("--leave-on-stop: stopping without handing off data, because the server has not joined its ring")
			err = nil
		}
	case receivers != nil:
		p.member.tryHandoff(ctx, receivers)
	default:
		p.core.StopSoon()
	}
	if wasMember {
		p.member.warnOfKeptData()
	}
	if ctx.Err() == nil {
		p.member.joiner().Note()
	}
	if wasMember {
		p.address.AnnounceExit(ctx)
	}
	p.server.GracefulStop(ctx)
	p.replica.WarnOfOfflineWrites()
	if !ringStops() || p.standing.HandedOver() {
		p.gossiper.leave(fatal, p.standing.HasLeft())
	}
	p.admin.stop(ctx)
	return errors.Join(err, p.release())
}

// leaveForOperator implements AdminService.Leave. On success the server stops, and stays out of the ring if restarted.
// If the data cannot be handed off, the server keeps running. The caller's context is ignored, because an interrupted
// leave would leave keys with too few replicas.
func (p *process) leaveForOperator(context.Context) error {
	if err := p.replica.CheckNoOfflineWrites(); err != nil {
		return err
	}
	if err := p.address.CheckNotSoleRelay(p.ending); err != nil {
		return errlike.New(node.ErrConsistency, "%w; first add a peer that accepts connections", err)
	}
	if p.replica.Keeper().Status().Replaying > 0 { // the handoff covers only the ring's records
		return fmt.Errorf("%w: %w", node.ErrConsistency, setaside.ErrReplaying)
	}
	if err := p.replica.CheckConflictsShared(p.ending, p.localClient.client); err != nil {
		return err
	}
	if err := p.member.leave(p.ending, p.core.Withdraw); err != nil {
		return err
	}
	var err error
	if p.standing.HandedOver() { // otherwise it left before this start, which is already recorded
		err = p.data.MarkLeft()
	}
	p.leftOnce.Do(func() { close(p.left) })
	return err
}

// release stops and closes everything that was started, in reverse order.
func (p *process) release() error {
	p.gossiper.close()
	p.halt()
	p.losses.Flush()
	select {
	case <-p.killed:
		if records := p.data.Pebble(); records != nil {
			records.Internal(contract.InModule{}).Kill()
		}
	default:
	}
	p.data.EndClock(p.core)
	err := p.data.Close()
	p.ports.close()
	return err
}

// halt stops the components that newProcess has created. The data stays open.
func (p *process) halt() {
	p.end()
	p.doors.stop(p.ending)
	p.channels.Close()
	p.localClient.close()
	p.unpublish()
	p.admin.close()
	p.haltCore()
	p.live.Close()
}

// haltCore stops the RPC server, the core and the connections to other servers.
func (p *process) haltCore() {
	p.server.Stop()
	p.acceptors.running.Wait()
	p.core.Stop()
	p.peers.Close()
}
