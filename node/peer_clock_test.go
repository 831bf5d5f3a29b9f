package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// reaches reports whether a server can call another.
func (c *cluster) reaches(from, to string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.procs[to] != nil && c.fault[to] == nil && c.fault[from+">"+to] == nil
}

// settleClock compares a peer's clock with those of the peers that it reaches, as chordd does.
func (c *cluster) settleClock(p *process) {
	all := c.all()
	if !slices.Contains(all, p) {
		return
	}
	var greetings []node.Greeting
	for _, o := range all {
		if o != p && c.reaches(p.addr, o.addr) {
			h := node.Hello{Process: o.id, Member: o.Ready(), Clock: o.clock.Now().Round(0), RingTime: o.RingTime().Agreed.Round(0), SettlesTime: true}
			h.MajorityTime = o.Internal(contract.InModule{}).MajorityTime().Round(0)
			greetings = append(greetings, node.Greeting{Hello: h, Ahead: h.Clock.Sub(p.time.Now().Round(0))})
		}
	}
	if answered := p.Internal(contract.InModule{}).SettleClock(greetings); !answered {
		p.Internal(contract.InModule{}).AssumeSleep()
	}
}

// inTimedSplit is inSplit for peers that compare their clocks.
func inTimedSplit(t *testing.T, peers int, test func(s *split)) {
	inCluster(t, 7, workingOffline(5), func(c *cluster) {
		c.timed, c.skew = true, make(map[string]time.Duration)
		procs := c.bootstrap(peers, 2)
		c.converge(time.Minute)
		test(&split{c, c.laptopOn(procs[0], nil), procs})
	})
}

// boot starts a stopped peer with a clock that is ahead, and with the bound that it has saved. It does not join.
func (s *split) boot(i int, ahead, bound time.Duration) *process {
	old := s.procs[i]
	s.skew[old.addr] = ahead
	p := s.restart(old.id, old.addr, old.store)
	p.RecallClock(old.GaveUpTo().Add(bound), func(time.Time) error { return nil })
	p.Internal(contract.InModule{}).DoubtClock()
	if s.procs[i] = p; i == 0 {
		s.laptop = s.laptopOn(p, s.archive)
	}
	return p
}

// restartAll restarts the whole ring after a pause, with clocks that are ahead by the given times.
func (s *split) restartAll(pause time.Duration, ahead ...time.Duration) {
	for _, p := range s.procs {
		s.kill(p)
	}
	time.Sleep(pause)
	s.setLinks(s.procs, s.procs, errLinkDown)
	for i := range s.procs {
		s.boot(i, ahead[i], 0)
	}
	s.setLinks(s.procs, s.procs, nil)
	time.Sleep(2 * time.Second)
	s.noError(s.procs[0].Create())
	for _, p := range s.procs[1:] {
		s.noError(p.Join(s.t.Context(), []string{s.procs[0].addr}))
	}
	time.Sleep(giveUpTime)
}

func (s *split) noError(err error) {
	if s.t.Helper(); err != nil {
		s.t.Fatal(err)
	}
}

// wantWrites checks that the keys of every owner accept writes, and returns how far their versions are ahead.
func (s *split) wantWrites() (ahead time.Duration) {
	s.t.Helper()
	for i := range 20 {
		r := s.do(s.procs[i%len(s.procs)], plainPut(fmt.Sprint("key", i), "x"))
		ahead = time.Until(time.UnixMilli(r.Version.Millis()))
	}
	return ahead
}

func withTTL(op node.Op, ttl time.Duration) node.Op {
	op.TTL = ttl
	return op
}

func TestTwoPeersSettleATie(t *testing.T) {
	const day = 24 * time.Hour
	for _, ahead := range []time.Duration{time.Second, -time.Second, 2 * time.Hour, -2 * time.Hour, day - time.Minute, time.Minute - day} {
		inTimedSplit(t, 2, func(s *split) {
			s.wantWrites()
			before := s.must(withTTL(plainPut("brief", "x"), time.Hour)).Version
			s.restartAll(time.Second, 0, ahead)
			if off := s.wantWrites(); off > time.Second || off < -5*time.Second {
				t.Errorf("with a clock that is %v ahead, the versions are %v ahead", ahead, off)
			}
			s.want("brief", "x", false)
			if after := s.must(plainPut("new", "x")).Version; !after.Newer(before) {
				t.Errorf("with a clock that is %v ahead, version %v follows %v", ahead, after, before)
			}
		})
	}
	inTimedSplit(t, 2, func(s *split) {
		s.restartAll(time.Second, 0, day+time.Minute)
		if _, err := s.procs[0].Do(s.t.Context(), plainPut("key", "x")); !errors.Is(err, node.ErrClockSkew) || !strings.Contains(err.Error(), "off by 24h") {
			t.Errorf("with a clock that is more than a day ahead, a put returns %v", err)
		}
	})
}

// Most clocks were fast, and are corrected. The ring keeps its time, and lets the clocks catch up.
func TestRingTimeNeverGoesBack(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		const ahead = 4 * time.Second
		s.restartAll(0, ahead, ahead, 0)
		s.wantWrites()
		for _, p := range s.procs {
			p.ahead.Store(0)
		}
		time.Sleep(2 * time.Second)
		if off := s.wantWrites(); off < ahead-time.Second {
			t.Errorf("the versions are only %v ahead", off)
		}
		time.Sleep(100 * ahead)
		if off := s.wantWrites(); off.Abs() > 10*time.Millisecond {
			t.Errorf("the versions are still %v ahead", off)
		}
	})
}

// bootAlone restarts the first peer with nobody in reach, and waits until it works offline.
func (s *split) bootAlone(ahead, bound time.Duration) {
	s.kill(s.procs[0])
	s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
	s.noError(s.boot(0, ahead, bound).Create())
	time.Sleep(2 * giveUpTime)
}

func TestFastClockStaysOffline(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.must(withTTL(plainPut("brief", "x"), time.Hour))
		s.bootAlone(2*time.Hour, 0)
		s.want("brief", "", true)
		keys := []string{"c", "a", "d", "b"}
		for _, key := range slices.Concat(keys, keys) {
			s.must(withTTL(plainPut(key, "offline"), time.Minute*10))
		}
		if ahead := time.Until(s.procs[0].GaveUpTo()); ahead > 0 {
			t.Fatalf("the replica's clock is %v ahead", ahead)
		}
		s.reconnect()
		s.wantReplayed()
		var last node.Version
		for _, key := range keys {
			r := s.do(s.procs[1], plainGet(key))
			if left := time.Until(time.UnixMilli(r.Expires)); !r.Version.Newer(last) || left > 10*time.Minute || left < 9*time.Minute {
				t.Errorf("%s has version %v after %v, and expires in %v", key, r.Version, last, left)
			}
			last = r.Version
		}
		s.wantWrites()
		s.want("brief", "x", false)
	})
}

// The peer has crashed, so its time restarts from a bound that is earlier than the writes that it has replaced.
func TestRedatingKeepsAWriteAfterItsBase(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.wantWrites()
		s.bootAlone(-time.Hour, -time.Minute)
		for i := range 20 {
			s.must(plainPut(fmt.Sprint("key", i), "offline"))
		}
		starting := node.Greeting{Hello: node.Hello{Process: s.procs[1].id}, Ahead: time.Hour} // not a member yet
		s.procs[0].Internal(contract.InModule{}).SettleClock([]node.Greeting{starting})
		s.replay()
		s.reconnect()
		s.wantReplayed()
		for i := range 20 {
			s.want(fmt.Sprint("key", i), "offline", false)
		}
	})
}

// An expiry that the client has given as a date does not depend on the peer's clock.
func TestRedatingKeepsAnAbsoluteExpiry(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.must(plainPut("old", "ring"))
		s.bootAlone(2*time.Hour, 0)
		expires := time.Now().Add(3 * time.Hour).UnixMilli()
		for _, key := range []string{"new", "old", "relative"} {
			put := plainPut(key, "offline")
			put.Expires = expires
			s.must(put)
		}
		s.must(withTTL(plainPut("relative", "offline"), time.Hour))
		s.reconnect()
		s.wantReplayed()
		for _, key := range []string{"new", "old"} {
			if r := s.do(s.procs[1], plainGet(key)); r.Expires != expires {
				t.Errorf("%s expires %d ms early", key, expires-r.Expires)
			}
		}
		if left := s.do(s.procs[1], plainGet("relative")).Left; left > time.Hour || left < 59*time.Minute {
			t.Errorf("a TTL of an hour ends in %v", left)
		}
	})
}

// An operation arrives before the background replay has run.
func TestFutureWriteWaitsForItsDate(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.bootAlone(time.Minute, 0)
		s.must(plainPut("key", "offline"))
		s.reconnect()
		s.want("key", "offline", true)
		if s.offers > 0 {
			t.Error("a write from the future has been offered to the ring")
		}
		s.wantReplayed()
		s.put(s.procs[1], "key", "later")
		time.Sleep(2 * time.Minute)
		s.wantReplayed()
		s.want("key", "later", false)
	})
}

func TestSlowClockWorksOffline(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.must(plainPut("key", "old"))
		s.bootAlone(-2*time.Hour, 0)
		s.must(plainPut("key", "offline"))
		s.reconnect()
		s.wantReplayed()
		s.want("key", "offline", false)
		s.wantWrites()
	})
}

// The peer's clock is behind the time that it had before its restart, so it cannot tell when a TTL ends.
func TestClockThatWasSetBackRefusesTTLs(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.must(plainPut("key", "old"))
		s.bootAlone(-2*time.Hour, 0)
		put := withTTL(plainPut("key", "offline"), time.Hour)
		if _, err := s.Do(s.t.Context(), put); !errors.Is(err, node.ErrClockSkew) {
			t.Errorf("a put with a TTL returns %v", err)
		}
		s.want("key", "old", true)
		dated := plainPut("dated", "offline")
		dated.Expires = time.Now().Add(time.Hour).UnixMilli()
		s.must(dated)
		s.reconnect()
		s.wantReplayed()
		s.want("dated", "offline", false)
		s.disconnect() // The peer now has the ring's time.
		s.must(put)
		s.reconnect()
		s.wantReplayed()
		s.want("key", "offline", false)
	})
}

// The peer was down for longer than its clock is slow, so it cannot notice that before it meets another.
func TestSlowClockShortensNoTTL(t *testing.T) {
	const slow = 90 * time.Second
	for _, meeting := range []string{"ring", "ring after a restart", "one peer, and then NTP"} {
		inTimedSplit(t, 3, func(s *split) {
			s.must(plainPut("brief", "old"))
			s.kill(s.procs[0])
			time.Sleep(slow)
			s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
			s.noError(s.boot(0, -slow, 0).Create())
			time.Sleep(2 * giveUpTime)
			ends := time.Now().Add(slow).UnixMilli()
			s.must(withTTL(plainPut("brief", "offline"), slow))
			s.must(withTTL(plainPut("expired", "offline"), time.Second))
			dated := plainPut("dated", "offline")
			dated.Expires = ends
			s.must(dated)
			time.Sleep(2 * time.Second)
			switch meeting {
			case "ring after a restart":
				s.bootAlone(-slow, 0)
			case "one peer, and then NTP":
				now := time.Now()
				hello := node.Hello{Process: s.procs[1].id, Member: true, Clock: now, RingTime: now, MajorityTime: now, SettlesTime: true}
				s.procs[0].Internal(contract.InModule{}).SettleClock([]node.Greeting{{Hello: hello, Ahead: slow}})
				s.want("brief", "offline", true)
				s.runFor(time.Second)
				s.procs[0].ahead.Store(0)
			}
			s.reconnect()
			s.wantReplayed()
			s.want("expired", "", false)
			for _, key := range []string{"brief", "dated"} {
				if r := s.do(s.procs[1], plainGet(key)); !r.Found || r.Expires < ends-10 || r.Expires > ends+10 {
					t.Errorf("meeting %s: %s is found: %v, and expires %d ms early", meeting, key, r.Found, ends-r.Expires)
				}
			}
		})
	}
}

// wantLeft checks through a peer that a key has between least and most to live.
func (s *split) wantLeft(p *process, key string, least, most time.Duration) {
	s.t.Helper()
	if r := s.do(p, plainGet(key)); !r.Found || r.Left < least || r.Left > most {
		s.t.Errorf("%s is found: %v, and has %v left, want %v to %v", key, r.Found, r.Left, least, most)
	}
}

// rejoin restarts a peer with a clock that is ahead, and lets it join through the first one.
func (s *split) rejoin(i int, ahead time.Duration) {
	s.noError(s.boot(i, ahead, 0).Join(s.t.Context(), []string{s.procs[0].addr}))
	time.Sleep(giveUpTime)
}

// handOffAll leaves the first peer with all keys.
func (s *split) handOffAll() {
	for _, p := range s.procs {
		s.remember(p)
	}
	time.Sleep(giveUpTime)
	for _, p := range s.procs[1:] {
		s.noError(p.Leave(s.t.Context()))
		s.kill(p)
	}
}

// The last peer moves the ring's time ahead for good, but not the time by which keys expire.
func TestLoneFastClockExpiresNothing(t *testing.T) {
	const fast = 2 * time.Hour
	for _, restarts := range []bool{true, false} {
		inTimedSplit(t, 3, func(s *split) {
			s.must(withTTL(plainPut("brief", "x"), time.Hour))
			s.must(withTTL(plainPut("long", "x"), 3*time.Hour))
			s.handOffAll()
			if restarts {
				s.kill(s.procs[0])
				s.noError(s.boot(0, fast, 0).Create())
				s.remember(s.procs[0])
			} else {
				s.procs[0].ahead.Store(int64(fast))
			}
			time.Sleep(giveUpTime)
			s.want("brief", "", false) // The peer may have been asleep.
			alone := s.must(plainPut("alone", "x")).Version
			for i := 1; i <= 2; i++ { // a tie, and then a majority
				s.rejoin(i, 0)
				s.wantLeft(s.procs[i], "brief", 58*time.Minute, time.Hour)
				s.wantLeft(s.procs[i], "long", 178*time.Minute, 3*time.Hour)
			}
			if after := s.must(plainPut("alone", "y")).Version; !after.Newer(alone) {
				t.Errorf("version %v follows %v", after, alone)
			}
			for i := range 10 { // New TTLs have their length on every owner.
				s.must(withTTL(plainPut(fmt.Sprint("key", i), "x"), 5*time.Second))
				s.wantLeft(s.procs[i%3], fmt.Sprint("key", i), 4*time.Second, 5100*time.Millisecond)
			}
			time.Sleep(6 * time.Second)
			for i := range 10 {
				s.want(fmt.Sprint("key", i), "", false)
			}
		})
	}
}

// Either clock of a tie may turn out to be right.
func TestTieShortensNoTTL(t *testing.T) {
	inTimedSplit(t, 2, func(s *split) {
		const slow = time.Minute
		s.restartAll(slow, 0, -slow)
		s.must(withTTL(plainPut("key", "x"), slow))
		s.procs[1].ahead.Store(0)
		time.Sleep(giveUpTime)
		s.wantLeft(s.procs[0], "key", slow-giveUpTime-time.Second, slow)
	})
}

// By a slow clock, the values that have expired lately look as if they had been removed too soon.
func TestSlowClockLeavesExpiredKeysUsable(t *testing.T) {
	const slow = 2 * time.Hour
	for _, state := range []string{"tie", "offline", "alone"} {
		inTimedSplit(t, 2, func(s *split) {
			s.must(withTTL(plainPut("brief", "x"), time.Second))
			time.Sleep(time.Minute)
			switch state {
			case "tie":
				s.restartAll(time.Second, 0, -slow)
			case "offline":
				s.bootAlone(-slow, 0)
			case "alone":
				s.handOffAll()
				s.kill(s.procs[0])
				s.noError(s.boot(0, -slow, 0).Create())
				time.Sleep(giveUpTime)
			}
			offline := state == "offline"
			s.want("brief", "", offline)
			s.must(plainPut("brief", "again"))
			s.want("brief", "again", offline)
		})
	}
}

// A peer that returns with a wrong clock learns the time on which both clocks had agreed.
func TestTieKeepsTheTimeOfTheMajority(t *testing.T) {
	for _, ahead := range []time.Duration{time.Hour, -time.Hour} {
		inTimedSplit(t, 2, func(s *split) {
			s.handOffAll()
			s.rejoin(1, ahead)
			for i := range 10 {
				s.must(withTTL(plainPut(fmt.Sprint("key", i), "x"), time.Minute))
				s.wantLeft(s.procs[1], fmt.Sprint("key", i), 59*time.Second, 61*time.Second)
			}
		})
	}
}

// A busy peer's response fits this peer's clock. It counts only if it rules out the clock of the third peer.
func TestSlowResponseGivesNoClockAMajority(t *testing.T) {
	for _, third := range []time.Duration{-time.Second, time.Hour} {
		inTimedSplit(t, 3, func(s *split) {
			s.kill(s.procs[0])
			s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
			p := s.boot(0, time.Second, 0).Internal(contract.InModule{})
			p.SettleClock([]node.Greeting{
				{Hello: node.Hello{Process: s.procs[1].id}, Ahead: -2 * time.Second, Took: 2 * time.Second},
				{Hello: node.Hello{Process: s.procs[2].id}, Ahead: third},
			})
			if got, want := !p.MajorityTime().IsZero(), third == time.Hour; got != want {
				s.t.Errorf("with a third clock that is %v ahead, there is a majority: %v, want %v", third, got, want)
			}
		})
	}
}

// Two fast clocks are no majority of five, even if two of the others are known only vaguely.
func TestSlowResponsesStayInTheCount(t *testing.T) {
	inTimedSplit(t, 5, func(s *split) {
		s.kill(s.procs[0])
		s.setLinks(s.procs[:1], s.procs[1:], errLinkDown)
		p := s.boot(0, 0, 0).Internal(contract.InModule{})
		var greetings []node.Greeting
		for i := 1; i < len(s.procs); i += 2 {
			greetings = append(greetings,
				node.Greeting{Hello: node.Hello{Process: s.procs[i].id}, Ahead: -time.Second, Took: 2 * time.Second},
				node.Greeting{Hello: node.Hello{Process: s.procs[i+1].id}, Ahead: time.Second})
		}
		if p.SettleClock(greetings); !p.MajorityTime().IsZero() {
			s.t.Error("the fast clocks have a majority")
		}
	})
}

// An earlier release has saved a bound two hours ahead, for an offline write.
func TestBoundOfEarlierReleaseIsLowered(t *testing.T) {
	inTimedSplit(t, 3, func(s *split) {
		s.must(withTTL(plainPut("brief", "x"), time.Hour))
		s.bootAlone(0, 2*time.Hour)
		s.must(plainPut("key", "offline"))
		s.reconnect()
		s.wantReplayed()
		if ahead := s.wantWrites(); ahead > time.Second {
			t.Errorf("the ring's time is %v ahead", ahead)
		}
		s.want("brief", "x", false)
		s.want("key", "offline", false)
	})
}
