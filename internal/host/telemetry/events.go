package telemetry

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"golang.org/x/time/rate"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// repeatInterval is how often the same complaint is logged; the metrics count every one. What is wrong with a peer is
// logged once until gossip says that it is back, or after peerInterval.
const (
	repeatInterval = 10 * time.Second
	peerInterval   = 10 * time.Minute
)

// Events returns the hooks that log and count what a process reports. While ending, nothing is logged of peers that are
// gone.
func (m *Counters) Events(log zerolog.Logger, ending func() bool) node.Events {
	var throttle Throttle
	m.peerLogs.interval = peerInterval
	ofPeer := func(kind string, emit func()) {
		if !ending() {
			m.peerLogs.Do(kind, emit)
		}
	}
	return node.Events{
		Joined: func(n ring.Ref) { log.Debug().Stringer("node", n.ID).Msg("virtual node joined the ring") },
		NeighborsChanged: func(old, new ring.View) {
			m.neighborChanges.Inc()
			log.Debug().Stringer("node", new.Self.ID).Stringer("predecessor", new.Pred).Stringer("was", old.Pred).
				Stringer("successor", successor(new)).Stringer("successor_was", successor(old)).Msg("a virtual node's predecessor or successor has changed")
		},
		PeerFailed: func(peer ring.Ref, err error) {
			m.peerFailures.Inc()
			ofPeer("peer "+peer.Addr, func() {
				log.Warn().Str("peer", peer.Addr).Err(firstLine(err)).Msg("a server is not responding")
			})
		},
		Relieved: func(why error) {
			if why == nil {
				log.Info().Msg("this server is taking back ownership of its key ranges")
				return
			}
			log.Warn().Err(why).Msg("this server is unhealthy, so other servers are taking over ownership of its key ranges until it recovers; this server remains a replica of the ranges that it has copied completely")
		},
		Held: func(n ring.Ref, arc ring.Arc, left time.Duration) {
			log.Debug().Stringer("node", n.ID).Stringer("arc", arc).Dur("left_ms", left).Msg("delaying re-replication of a key range")
			throttle.Do("held", func() {
				log.Info().Stringer("for", left.Round(time.Second)).Msg("delaying re-replication in case the missing servers return (--grace); run 'chord repair' to start re-replication now")
			})
		},
		Settled: func(n ring.Ref, arc ring.Arc, group []ring.Ref, took time.Duration) {
			m.settleSeconds.Observe(took.Seconds())
			log.Debug().Stringer("node", n.ID).Stringer("arc", arc).Strs("group", addresses(group)).Dur("took_ms", took).
				Msg("the replicas of a key range are in sync")
		},
		Outdated: func(replica ring.Ref, arc ring.Arc) {
			throttle.Do("outdated "+replica.Addr, func() {
				log.Warn().Str("replica", replica.Addr).Stringer("arc", arc).
					Msg("a server has started from an outdated disk snapshot; its data is ignored until the other replicas have refilled it")
			})
		},
		Moved: func(_ ring.Ref, sent, received, bytes int) {
			m.recordsSent.Add(float64(sent))
			m.recordsReceived.Add(float64(received))
			if sent > 0 {
				m.bytesSent.Add(float64(bytes))
			} else {
				m.bytesReceived.Add(float64(bytes))
			}
		},
		Reconciled: func(n, peer ring.Ref, sent, received int, err error) {
			if err != nil {
				m.reconcilesFailed.Inc()
				ofPeer("reconcile "+peer.Addr, func() {
					log.Warn().Stringer("node", n.ID).Str("peer", peer.Addr).Int("sent", sent).Int("received", received).Err(firstLine(err)).
						Msg("repair with another replica failed; retrying")
				})
				return
			}
			m.reconcilesDone.Inc()
			level := zerolog.DebugLevel
			if sent+received > 0 {
				level = zerolog.InfoLevel
			}
			log.WithLevel(level).Stringer("node", n.ID).Str("peer", peer.Addr).Int("sent", sent).Int("received", received).
				Msg("synchronized with another replica")
		},
		Dropped: func(arc ring.Arc, records int) {
			m.recordsDropped.Add(float64(records))
			log.Info().Stringer("arc", arc).Int("records", records).Msg("dropped records that are now stored on other servers")
		},
		Expired: func(records int) {
			m.recordsExpired.Add(float64(records))
			log.Debug().Int("records", records).Msg("removed expired values")
		},
		Collected: func(n ring.Ref, tombstones int) {
			m.tombstonesCollected.Add(float64(tombstones))
			log.Debug().Stringer("node", n.ID).Int("tombstones", tombstones).Msg("removed old tombstones that had reached all replicas")
		},
		Violation: func(n ring.Ref, err error) {
			m.violations.Inc()
			throttle.Do("violation "+n.ID.String(), func() {
				log.Error().Stringer("node", n.ID).Err(err).Msg("a virtual node's state violates an invariant; please report this as a bug")
			})
		},
		Closed: func(n ring.Ref, why *node.ClosedError) {
			missed := addressesOf(why.Missed)
			ofPeer(fmt.Sprint("closed ", missed), func() {
				log.Warn().Stringer("node", n.ID).Stringer("arc", why.Arc).Strs("missed", missed).Err(firstLine(why.Err)).
					Msg("a key range is unavailable because it has lost quorum; start the missing servers or repair the network; 'chord doctor' shows which is needed")
			})
		},
		Opened: func(n ring.Ref, arc ring.Arc, took time.Duration) {
			m.claimSeconds.Observe(took.Seconds())
			e := log.Debug()
			if took >= slowTakeover {
				e = log.Info()
			}
			e.Stringer("node", n.ID).Stringer("arc", arc).Dur("took_ms", took).Msg("virtual node took ownership of its key range")
		},
		ClockAhead: func(ahead time.Duration) {
			m.clockAhead.Inc()
			throttle.Do("clock", func() {
				log.Error().Stringer("ahead", ahead).Msg("rejected a write with a timestamp in the future; synchronize this machine and its peers with NTP")
			})
		},
	}
}

// slowTakeover is the duration from which taking over a key range is logged at info level, because clients may notice
// it.
const slowTakeover = 5 * time.Second

func addressesOf(members []node.Member) []string {
	addrs := make([]string, len(members))
	for i, m := range members {
		addrs[i] = m.Addr
	}
	return addrs
}

func addresses(refs []ring.Ref) []string {
	addrs := make([]string, len(refs))
	for i, r := range refs {
		addrs[i] = r.Addr
	}
	return addrs
}

func successor(v ring.View) ring.Ref {
	if len(v.Succs) == 0 {
		return v.Self
	}
	return v.Succs[0]
}

// Back says that a process answers again: if it does not the next time, that is new.
func (m *Counters) Back(addr string) { m.peerLogs.forget(addr) }

// firstLine shortens an error that has a line for each process that was asked.
func firstLine(err error) error {
	if err == nil {
		return nil
	}
	if line, rest, _ := strings.Cut(err.Error(), "\n"); rest != "" {
		return errors.New(line)
	}
	return err
}

// Throttle lets each kind of complaint through once per repeatInterval. The zero Throttle is ready for use.
type Throttle struct {
	interval time.Duration // instead of repeatInterval; 0: that

	mu    sync.Mutex
	kinds map[string]*throttled
}

// throttled is the state of one kind of message.
type throttled struct {
	rate.Sometimes
	used time.Time
}

// forget has complaints come through again whose kinds have a word in them.
func (t *Throttle) forget(word string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.kinds, func(kind string, _ *throttled) bool { return strings.Contains(kind, word) })
}

// maxKinds bounds what is remembered; beyond it, the throttle starts anew and a complaint may come early.
const maxKinds = 1024

// Do calls complain, unless it has done that for the same kind within the last repeatInterval.
func (t *Throttle) Do(kind string, emit func()) {
	t.mu.Lock()
	if t.kinds == nil || len(t.kinds) > maxKinds {
		t.kinds = map[string]*throttled{}
	}
	s := t.kinds[kind]
	if s == nil {
		maps.DeleteFunc(t.kinds, func(_ string, old *throttled) bool { return time.Since(old.used) > old.Interval })
		s = &throttled{Sometimes: rate.Sometimes{First: 1, Interval: cmp.Or(t.interval, repeatInterval)}}
		t.kinds[kind] = s
	}
	s.used = time.Now()
	t.mu.Unlock()
	s.Do(emit)
}
