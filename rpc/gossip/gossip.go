package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/rs/zerolog"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
)

// Config configures gossip for one server.
type Config struct {
	Self      Member // this server
	Cluster   string // cluster ID, the same for all members
	Advertise string // HOST:PORT at which other members reach the Listener
	// Certificates, if not nil, encrypts all gossip and rejects peers that lack a certificate issued by the ring.
	Certificates *access.Certificates

	// ProbeInterval is the time between probes. It is also the deadline for a probe, including indirect probes through
	// other members. A shorter interval detects failures sooner but causes more traffic.
	ProbeInterval time.Duration
	// ProbeTimeout is how long to wait for a direct probe before asking other members to probe indirectly.
	ProbeTimeout time.Duration
	// Suspicion is the multiplier for the suspicion timeout. A member that is suspected of having failed must prove
	// within that timeout that it is alive. The timeout is Suspicion × log10(members) probe intervals.
	//
	// If Suspicion is 3 or more, the timeout is initially six times as long. It drops to the normal length once a
	// second member confirms the suspicion.
	Suspicion int
	// SpreadInterval is the time between gossip messages. Nothing is sent while there are no updates.
	SpreadInterval time.Duration
	// Retransmit sets how often each member retransmits an update: Retransmit × log10(members) times, with the logarithm
	// rounded up.
	Retransmit int
	// SyncInterval is the time between full state exchanges with a random member. In a cluster of more than 32 members,
	// the actual interval is longer, and grows with the cluster's size.
	SyncInterval time.Duration
	// Linger is how long a member that was declared dead is remembered and still receives gossip. If the member is in fact
	// alive, it can use this time to refute the report.
	Linger time.Duration
}

// DefaultPace is the default probe interval. It suits networks with round-trip times under half a second. At this
// interval, all servers in a 20-server ring learn of a failure within several seconds. Failure detection does not
// require synchronized clocks.
//
// The default suspicion timeout is shorter than memberlist's, because wrongly suspecting a server costs only a few
// RPCs.
const DefaultPace = defaults.GossipPace

// maxAwareness limits the factor by which a member that considers itself slow extends its probe timeout. memberlist
// suggests 8, but a member on the small side of a network partition also considers itself slow, and must learn quickly
// that it is in the minority.
const maxAwareness = 2

// DefaultConfig returns PacedConfig(DefaultPace).
func DefaultConfig() Config { return PacedConfig(DefaultPace) }

// PacedConfig returns a Config with the given probe interval, and with the other intervals scaled to match. The times
// to detect a failure, to spread an update and to exchange full state are all proportional to the probe interval.
//
// The Retransmit setting controls how many times an update is resent. PacedConfig lowers Retransmit for longer probe
// intervals, so an update is more likely to miss a member:
//   - For intervals below 2 seconds, Retransmit is 4, as memberlist suggests.
//   - For intervals from 2 up to 20 seconds, Retransmit is 2. An update misses about 1 in 3,000 members in a cluster of
//     1,000, and 1 in 50 in a cluster of 20.
//   - For intervals of 20 seconds or more, Retransmit is 1. This range is meant for large clusters. An update misses
//     about 1 in 50 members in a cluster of 1,000, and 1 in 17 in a cluster of a few hundred.
//
// A member that misses an update catches up in the next full state exchange.
func PacedConfig(pace time.Duration) Config {
	c := Config{
		ProbeInterval: pace, ProbeTimeout: pace / 2, Suspicion: 1,
		SpreadInterval: pace / 2, Retransmit: 4, SyncInterval: 30 * pace, Linger: 30 * pace,
	}
	switch {
	case pace >= 20*time.Second:
		c.Retransmit = 1
	case pace >= 2*time.Second:
		c.Retransmit = 2
	}
	return c
}

// Validate returns an error that lists every invalid setting, or nil.
func (c Config) Validate() error {
	var errs []error
	if _, err := c.Self.meta(); err != nil {
		errs = append(errs, err)
	}
	if len(c.Cluster) == 0 || len(c.Cluster) > memberlist.LabelMaxSize {
		errs = append(errs, fmt.Errorf("the cluster name must have between 1 and %d bytes, but is %q", memberlist.LabelMaxSize, c.Cluster))
	}
	for _, d := range []struct {
		name string
		d    time.Duration
	}{
		{"probe interval", c.ProbeInterval},
		{"probe timeout", c.ProbeTimeout},
		{"spread interval", c.SpreadInterval},
		{"sync interval", c.SyncInterval},
		{"linger", c.Linger},
	} {
		if d.d <= 0 {
			errs = append(errs, fmt.Errorf("%s must be positive, but is %v", d.name, d.d))
		}
	}
	if c.ProbeTimeout >= c.ProbeInterval {
		errs = append(errs, fmt.Errorf("the probe timeout must be shorter than the probe interval (%v), but is %v", c.ProbeInterval, c.ProbeTimeout))
	}
	if c.Suspicion < 1 {
		errs = append(errs, fmt.Errorf("the suspicion multiplier must be at least 1, but is %d", c.Suspicion))
	}
	if c.Retransmit < 1 {
		errs = append(errs, fmt.Errorf("the retransmit multiplier must be at least 1, but is %d", c.Retransmit))
	}
	return errors.Join(errs...)
}

// Events holds the callbacks of a Gossip. Any field may be nil.
//
// The callbacks named Alive, Dead and Left run on their own goroutines and may block. Their context ends when the
// Gossip is closed. For each member, only one of these callbacks runs at a time. If a member changes several times
// while a callback is running, only the latest change is reported.
type Events struct {
	// Alive is called when a member is discovered, comes back up, or changes its metadata.
	Alive func(ctx context.Context, m Member)
	// Dead is called when a member has stopped responding.
	Dead func(ctx context.Context, m Member)
	// Left is called when a member announces its shutdown. The callback always receives a Member whose Stops field is
	// true. If the member has left the ring permanently, its Left field is true as well.
	Left func(ctx context.Context, m Member)
	// Probed is called when a member responds to a probe. It receives the round-trip time and the member's network
	// coordinate, which is used to estimate latencies between servers. The coordinate is zero if the member did not send
	// one. Probed must not block or call methods of the Gossip.
	Probed func(m Member, rtt time.Duration, at node.Coordinate)
	// Place returns this server's network coordinate, from which other servers estimate their latency to it. The
	// coordinate is sent in probe responses. Place must not block or call methods of the Gossip.
	Place func() node.Coordinate
	// Sightings returns the network coordinates of other servers, to be sent to another member in a full state
	// exchange. The argument is true if the exchange is part of a join. Sightings must not block.
	Sightings func(newcomer bool) []node.Sighting
	// Sighted is called with the network coordinates that another member sent in a full state exchange. Sighted must
	// not block.
	Sighted func(sightings []node.Sighting)
	// Foreign is called when this server contacts, or is contacted by, a server of another cluster. Foreign must not
	// block.
	Foreign func(addr, cluster string)
}

// Gossip runs the gossip protocol for one server, and tracks the members of the server's cluster.
type Gossip struct {
	self      Member
	listener  *Listener
	transport memberlist.NodeAwareTransport // the listener, but in a test that cuts the network
	list      atomic.Pointer[instance]
	watch     *watch
	cancel    context.CancelFunc
	stopped   sync.Once

	following sync.WaitGroup // followName
	unfollow  context.CancelFunc
}

// streamTimeout bounds what others can make an exchange last.
const streamTimeout = 2 * time.Second

// Start begins gossiping on the Listener l, which must not be in use by another Gossip. Call [Gossip.Join] afterward to
// make the server known to other members. The context applies only to resolving Config.Advertise. If that
// is a name, the Gossip follows it to a new IP address.
func Start(ctx context.Context, l *Listener, cfg Config, events Events, log zerolog.Logger) (*Gossip, error) {
	return start(ctx, l, l, cfg, events, log)
}

func start(ctx context.Context, l *Listener, t memberlist.NodeAwareTransport, cfg Config, events Events, log zerolog.Logger) (*Gossip, error) {
	cfg.Self.Version = cfg.Self.Version[:min(len(cfg.Self.Version), maxVersionBytes)] // only to look at
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	meta, err := cfg.Self.meta()
	if err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	advertise, err := resolve(ctx, cfg.Advertise, lookupOwn)
	if err != nil {
		return nil, fmt.Errorf("gossip: advertise %s: %w", cfg.Advertise, err)
	}
	if events.Foreign == nil {
		events.Foreign = func(string, string) {}
	}
	g := &Gossip{self: cfg.Self, listener: l, transport: t}
	dispatching, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	g.watch = newWatch(dispatching, cfg.Self, meta, cfg.Retransmit, events)
	l.member.Store(&membership{label: cfg.Cluster, secure: secureBy(cfg.Certificates), advertise: advertise[0], foreign: events.Foreign})
	if err := g.create(cfg, log); err != nil {
		l.member.Store(nil)
		cancel()
		return nil, fmt.Errorf("gossip: %w", err)
	}
	following, unfollow := context.WithCancel(dispatching)
	g.unfollow = unfollow
	if network.NameOf(cfg.Advertise) != "" {
		g.following.Go(func() { g.followName(following, cfg, log) })
	}
	return g, nil
}

// settings translates a Config into memberlist's words.
func (g *Gossip) settings(cfg Config, log zerolog.Logger) *memberlist.Config {
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label = cfg.Self.name(), cfg.Cluster
	c.SkipInboundLabelCheck = true // the Listener has checked it, and taken it off
	c.Delegate, c.Alive, c.Conflict, c.Ping = g.watch, g.watch, g.watch, g.watch
	if cfg.Certificates != nil {
		c.UDPBufferSize -= access.PacketOverhead
	}
	c.Logger = newLog(log.Hook(unlessLate{g.listener}), g.listener.stop, g.watch.address)
	c.EnableCompression = false // messages are small
	c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = cfg.ProbeInterval, cfg.ProbeTimeout, cfg.Suspicion
	c.GossipInterval, c.PushPullInterval, c.GossipToTheDeadTime = cfg.SpreadInterval, cfg.SyncInterval, cfg.Linger
	c.RetransmitMult = cfg.Retransmit
	c.AwarenessMaxMultiplier = maxAwareness
	c.TCPTimeout = streamTimeout
	c.DisableTcpPingsForNode = func(string) (disable bool) { // memberlist's only hook between a failed probe and that ping
		g.listener.backOff()
		return false
	}
	// A process is its id, not its address: as soon as the old address is known to be dead, the new one is taken.
	c.DeadNodeReclaimTime = time.Nanosecond
	return c
}

// Join contacts the members at addrs (HOST:PORT) in turn, and exchanges full state with each. It returns nil if at
// least one of them responded and belongs to this cluster. Otherwise it returns the errors for all addresses.
func (g *Gossip) Join(ctx context.Context, addrs []string) error {
	var errs []error
	joined := false
	for _, addr := range addrs {
		at, err := resolve(ctx, addr, network.Resolve)
		if err == nil {
			_, err = g.list.Load().Join([]string{at[0].String()})
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("gossip with %s: %w", addr, err))
		}
		joined = joined || err == nil
	}
	if joined {
		return nil
	}
	return errors.Join(errs...)
}

// Members returns the members believed to be alive, including this server, sorted by server ID.
func (g *Gossip) Members() []Member { return g.watch.members() }

// Counts returns the counters of membership events.
func (g *Gossip) Counts() *Counts { return &g.watch.counts }

// HealthScore returns this server's estimate of its own health. The score is 0 if the server's probes of other members
// succeed in time, and 1 if the server itself appears to be slow. As long as the score is 1, the server doubles its
// probe timeout.
func (g *Gossip) HealthScore() int { return g.list.Load().GetHealthScore() }

// AdvertiseListeners publishes or withdraws the Door and Standalone addresses of Config.Self. It does not wait for the
// change to spread. It must not be called during or after [Gossip.Leave].
func (g *Gossip) AdvertiseListeners(open bool) {
	self := g.self
	if !open {
		self.Door, self.Standalone = Door{}, Standalone{}
	}
	meta, _ := self.meta() // Start has validated the member
	if bytes.Equal(meta, g.watch.NodeMeta(memberlist.MetaMaxSize)) {
		return
	}
	g.watch.setMeta(meta)
	_ = g.list.Load().UpdateNode(time.Nanosecond) // it times out, but the update stays queued
}

// Leave announces that the server is shutting down, so that other members do not report it as failed. Pass true as the
// first argument if the server has left the ring permanently. Pass false if the server may restart with its data.
//
// Leave sends a shutdown notice directly to every member. It sends the notice three times, because packets can be lost.
// Leave returns within the given timeout. It returns an error if a notice could not be sent.
//
// Leave also announces the shutdown through memberlist's gossip. This announcement reaches servers that run an older
// release and do not understand the direct notice. The announcement also lets other members find this server if it
// quickly restarts at a new address.
func (g *Gossip) Leave(permanent bool, timeout time.Duration) error {
	return g.LeaveAfter(nil, permanent, timeout)
}

// LeaveAfter is like [Gossip.Leave], but also announces the fatal error for which the server stops. It may be nil.
func (g *Gossip) LeaveAfter(failure error, permanent bool, timeout time.Duration) error {
	g.unfollow()
	g.following.Wait()
	self := g.self
	self.Stops, self.Left = true, permanent
	if failure != nil {
		self.Failure = failure.Error()
	}
	notice, err := leaveNoticeOf(self)
	if err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	others := g.watch.others()
	g.watch.setMeta(notice.text[len(self.Identity.Process):])
	err = g.send(others, notice)
	for _, spread := range []func(time.Duration) error{g.list.Load().UpdateNode, g.list.Load().Leave} {
		_ = spread(timeout / 2) // it fails when the time is over
		err = errors.Join(err, g.send(others, notice))
	}
	if err != nil {
		return fmt.Errorf("gossip: leave: %w", err)
	}
	return nil
}

// send sends a leave notice to the given members.
func (g *Gossip) send(others []memberlist.Address, notice leaveNotice) (err error) {
	for _, to := range others {
		err = errors.Join(err, g.list.Load().SendToAddress(to, notice.text))
	}
	return err
}

// Close stops gossiping and closes the Listener. Call [Gossip.Leave] first, or other members will report the server as
// failed. No callback runs after Close returns.
func (g *Gossip) Close() {
	g.stopped.Do(func() {
		g.unfollow()
		g.following.Wait()
		_ = g.list.Load().Shutdown() // the Listener's never fails, and there is no other error
		g.cancel()
		g.watch.close()
	})
}
