package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Run runs a server until stop ends, an operator makes it leave, or it fails. The shutdown is graceful until
// Config.StopTimeout has passed or now ends. If the ring was re-created without this server, it restarts with an empty
// store. A peer also restarts when its machine gets another address, or when it starts or stops needing a relay; see
// roaming.go and guest.go.
func Run(stop, now context.Context, cfg Config, o Options) error {
	if o.id == (ring.ServerID{}) {
		o.id = firstID(cfg)
	}
	if o.machine == nil {
		o.machine = systemAddrs{}
	}
	ip := ipOf(cfg.Listen)
	o.role = cfg.firstRole(o)
	live := func(p *process) error {
		if cfg.roams() && o.disconnection == nil {
			p.roamingAt = ip
		}
		return p.run(stop, now, p.joinAndServe)
	}
	// Bound: the loop ends with stop.
	for over := false; ; {
		placed := cfg
		o.disconnection = nil
		if why := cfg.whyDisconnected(stop, o.machine, ip); why != nil && o.Listener == nil {
			placed, o.disconnection = cfg.disconnected(stop, o.machine), &disconnection{why, cfg, ip}
		} else if cfg.roams() || cfg.choosesAdvertise() {
			ip = awaitAddress(stop, o, ip, cfg.Join)
			if !ip.IsValid() {
				return nil
			}
			placed = cfg.at(ip)
		}
		if o.role.isGuest() {
			placed.Gossip = Off // memberlist needs an IP address
		}
		p, err := startProcess(stop, placed, o, over)
		if err != nil {
			return err
		}
		if o.Listening != nil {
			o.Listening()
		}
		err = live(p)
		if chosen := (*node.ChosenError)(nil); errors.As(err, &chosen) {
			if p, err = p.adopt(stop, chosen); err != nil {
				return err
			}
			cfg = p.cfg.withAddressesOf(cfg) // a restart keeps what the server has adopted
			err = live(p)
		}
		var moved *movedError
		var changed *roleError
		switch {
		case errors.As(err, &moved):
			o.Listener, o.role, ip, over = nil, cfg.firstRole(o), moved.to, false
		case errors.As(err, &changed):
			o.Listener, o.role, over = nil, changed.to, false
		case errors.Is(err, node.ErrLeftOut) && stop.Err() == nil:
			o.Listener, o.id, over = nil, firstID(cfg), true
			if !cfg.roams() {
				cfg = p.withBoundAddresses(cfg)
			}
		default:
			return err
		}
	}
}

// withAddressesOf undoes Config.at, and restores the gossip address that a guest does without.
func (c Config) withAddressesOf(given Config) Config {
	c.Listen, c.Advertise, c.Gossip = given.Listen, given.Advertise, given.Gossip
	return c
}

// withBoundAddresses returns cfg with the addresses that the peers and the hosting program already know.
func (p *process) withBoundAddresses(cfg Config) Config {
	cfg.Listen = p.listener.Addr().String()
	if p.gossiper.listener != nil {
		cfg.Gossip = p.gossiper.listener.Addr()
	}
	for _, d := range p.doors.all {
		*cfg.door(d.Setting) = d.Addr
	}
	return cfg
}

// joinAndServe joins the ring, opens the doors, and then runs gossip and the background checks until life ends. A peer
// that works offline opens its doors without having joined.
func (p *process) joinAndServe(life context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	life, end := context.WithCancel(life)
	defer end()
	openDoors := sync.OnceValue(func() error {
		if err := p.doors.open(); err != nil {
			return err
		}
		tasks.Go(func() { p.doors.run(life) })
		return nil
	})
	admitOffline := sync.OnceValue(func() error {
		err := openDoors()
		if err == nil && p.options.Offline != nil {
			p.options.Offline(p.Here())
		}
		return err
	})
	tasks.Go(func() { p.watchOffline(life, admitOffline) })

	if err := p.member.enter(life); err != nil {
		return err
	}
	p.member.joiner().Remember()
	p.checkUpgrade(life)
	if err := openDoors(); err != nil {
		return err
	}
	p.logReady()
	if err := p.encryption.announceNewRing(); err != nil {
		return err
	}
	if p.options.Ready != nil {
		p.options.Ready(p.Here())
	}
	tasks.Go(func() { p.gossiper.run(life) })
	tasks.Go(func() { p.clock.run(life) })
	tasks.Go(func() { p.upgrade.Run(life) })
	tasks.Wait()
	return nil
}

// run runs the server's background tasks and live until stop ends, the server leaves, or a component fails. Then it
// shuts down, gracefully until StopTimeout has passed or now ends. After a node.ChosenError the server is still up, and
// the caller must call adopt.
func (p *process) run(stop, now context.Context, live func(life context.Context) error) error {
	life, end := context.WithCancel(stop)
	defer end()
	p.member.life.Store(&life)
	if p.options.Running != nil {
		p.options.Running(p.kill, p.data.onDisk())
	}
	var tasks sync.WaitGroup
	if records := p.data.onDisk(); records != nil {
		p.fallbacks.keep(records.Snapshot()) // before the server joins and starts to catch up
		tasks.Go(func() { p.fallbacks.run(life, records, p.core.Status) })
	}
	tasks.Go(func() {
		if err := live(life); err != nil && life.Err() == nil {
			p.fail(err)
		}
	})
	tasks.Go(func() { p.watchMemory(life) })
	if p.options.disconnection == nil {
		tasks.Go(func() { p.member.watchDialable(life) })
		tasks.Go(func() { p.member.confirmRole(life) })
		tasks.Go(func() { p.member.relaying.run(life) })
	}
	if p.data.dir != nil {
		tasks.Go(func() { p.watchIdentity(life) })
	}
	if p.roamingAt.IsValid() {
		tasks.Go(func() { p.member.watchAddress(life, p.roamingAt) })
	}
	tasks.Go(func() { p.admin.witness.Run(life) })
	tasks.Go(func() { p.selfCheck.Run(life) })
	tasks.Go(func() { p.keepLosses(life) })
	tasks.Go(func() { p.sweepPages(life) })
	if p.forced.replayer != nil {
		tasks.Go(func() { p.forced.replay(life) })
		tasks.Go(func() { p.forced.confirmReplays(life) })
		tasks.Go(func() { p.forced.offline.Run(life) })
		tasks.Go(func() { p.freeOverwritten(life) })
		tasks.Go(func() { p.forced.replaced.free(life) })
	}
	if p.cache != nil {
		tasks.Go(func() { p.cache.Run(life) })
	}
	tasks.Go(func() {
		p.orphans.Run(life, p.localClient.client, p.core.Placement, func(err error) {
			p.log.Warn().Err(err).Msg("could not delete some pages (pieces) of an expired Redis collection; a later background cleanup will delete them")
		})
	})

	var broken error
	select {
	case <-stop.Done():
		p.log.Info().AnErr("cause", context.Cause(stop)).Msg("stopping")
	case <-p.left:
		p.log.Info().Msg("left the ring; stopping")
	case <-p.killed:
		end()
		tasks.Wait()
		return p.release()
	case broken = <-p.failed:
		if errors.As(broken, new(*node.ChosenError)) {
			end()
			tasks.Wait()
			return broken
		}
		if errors.As(broken, new(*movedError)) { // without a handoff, because no peer reaches the old address
			p.log.Info().Stringer("was", cmp.Or(p.roamingAt, ipOf(p.cfg.Advertise))).Msgf("restarting, because %v", broken)
			end()
			tasks.Wait()
			return cmp.Or(p.release(), broken)
		}
		if changed := (*roleError)(nil); errors.As(broken, &changed) { // likewise, and the server is back at once
			p.log.Info().Msgf("restarting, because %v", broken)
			end()
			tasks.Wait()
			return cmp.Or(p.member.prepareRole(changed.to), p.release(), broken)
		}
		if errors.Is(broken, node.ErrLeftOut) {
			p.log.Warn().Err(broken).Msg("the ring was re-created without this server, so the server is restarting with an empty store")
			break
		}
		if p.options.AsksForToken && errors.Is(broken, ErrNoToken) {
			break
		}
		p.log.Error().Err(broken).Msg("fatal error; stopping")
		p.gossiper.failure = broken
	}
	end()
	tasks.Wait()

	return errors.Join(broken, p.stop(now))
}

// ExitTime is how long a stopping server may still need when it no longer waits: to announce its exit to guests, to meet
// its neighbors, to announce its exit by gossip, and to close its store.
const ExitTime = exitNoticeTimeout + 2*gossipLeaveTimeout + time.Second

// kill makes run stop the server at once, without notifying anyone.
func (p *process) kill() { p.killOnce.Do(func() { close(p.killed) }) }

// stop shuts the server down gracefully. It keeps serving while other servers take over its key ranges. Then it rejects
// new requests, finishes those in flight, hands off its data if it leaves the ring, and closes the store. After
// StopTimeout, or when now ends, the remaining steps no longer wait.
func (p *process) stop(now context.Context) error {
	ctx, cancel := context.WithTimeout(now, p.cfg.StopTimeout)
	defer cancel()
	if p.cfg.PeerToPeer && p.options.LastChance != nil { // the announcement of its exit matters more than the handoff
		defer context.AfterFunc(p.options.LastChance, cancel)()
	}
	defer context.AfterFunc(ctx, p.end)() // ends a leave that an operator has begun, for which the server would wait
	wasMember := p.core.Ready()
	receivers := p.member.planHandoff(ctx)
	if !p.cfg.mustLeave() && receivers == nil && p.core.Ready() {
		p.member.stepAside(ctx)
	}
	p.server.SetDraining(true)
	p.doors.stop(ctx)
	var err error
	switch {
	case p.cfg.mustLeave():
		if err = p.member.leave(ctx, p.core.Leave); errors.As(err, new(*notMemberError)) {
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
		p.member.relaying.announceExit(ctx)
	}
	p.server.GracefulStop(ctx)
	p.forced.warnOfOfflineWrites()
	p.gossiper.leave()
	p.admin.stop(ctx)
	return errors.Join(err, p.release())
}

// leaveForOperator implements AdminService.Leave. On success the server stops, and stays out of the ring if restarted.
// If the data cannot be handed off, the server keeps running. The caller's context is ignored, because an interrupted
// leave would leave keys with too few replicas.
func (p *process) leaveForOperator(context.Context) error {
	if err := p.forced.checkNoOfflineWrites(); err != nil {
		return err
	}
	if err := p.member.relaying.checkNotSoleRelay(p.ending); err != nil {
		return errlike.New(node.ErrConsistency, "%w; first add a peer that accepts connections", err)
	}
	if p.forced.keeper.Status().Replaying > 0 { // the handoff covers only the ring's records
		return fmt.Errorf("%w: %w", node.ErrConsistency, setaside.ErrReplaying)
	}
	if err := p.member.leave(p.ending, p.core.Withdraw); err != nil {
		return err
	}
	var err error
	if p.member.handedOver.Load() { // otherwise it left before this start, which is already recorded
		err = p.member.noteLeft()
	}
	p.leftOnce.Do(func() { close(p.left) })
	return err
}

// release stops and closes everything that was started, in reverse order.
func (p *process) release() error {
	p.gossiper.close()
	p.halt()
	if p.losses != nil {
		p.flushLosses()
	}
	select {
	case <-p.killed:
		if records := p.data.onDisk(); records != nil {
			records.Internal(contract.InModule{}).Kill()
		}
	default:
	}
	err := p.data.close(p.core)
	for _, l := range []net.Listener{p.listener, p.admin.listener} {
		if l != nil {
			_ = l.Close() // unless its server was faster
		}
	}
	return err
}

// halt stops the components that process.start has created.
func (p *process) halt() {
	p.end()
	p.doors.stop(p.ending)
	p.doors.channels.Close()
	p.localClient.close()
	p.admin.unpublish()
	p.admin.close()
	if p.server != nil {
		p.server.Stop()
	}
	p.serving.Wait()
	if p.core != nil {
		p.core.Stop()
	}
	if p.member.peers != nil {
		p.member.peers.Close()
	}
	p.live.Close()
}
