package host

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/setaside"
	"github.com/chordkv/chord/node"
)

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
