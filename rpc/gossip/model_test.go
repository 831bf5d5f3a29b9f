package gossip

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// TestModel compares when 64 members hear of deaths and newcomers with the model that the simulator has of it: half of
// them sooner than a time, four fifths sooner than another. The tolerance is wide, because all who hear of one death
// hear of it late when it was noticed late, and two dozen deaths are few; a model that is off by the suspicion or by
// the rounds of an epidemic is outside.
func TestModel(t *testing.T) {
	testtier.FullOnly(t)
	inMemory(t, DefaultPace, compareModel)
}

func compareModel(t *testing.T, a *memNetwork) {
	const members, changes = 64, 24
	normal := func(c *Config) {
		paced(DefaultPace)(c)
		c.Linger = linger
	}
	var peers []*peer
	add := func() *peer {
		p := a.begin(t, number(uint64(len(peers)+1)), normal)
		if len(peers) > 0 {
			if err := p.Join(t.Context(), []string{peers[a.random.IntN(len(peers))].at()}); err != nil {
				t.Fatal(err)
			}
		}
		peers = append(peers, p)
		return p
	}
	for range members {
		add()
	}
	knowMost(t, peers)

	var dead, joined []time.Duration
	for range changes {
		killed := peers[len(peers)/2]
		peers = slices.Delete(peers, len(peers)/2, len(peers)/2+1)
		began := time.Now()
		killed.Close()
		dead = append(dead, hears(t, peers, killed.self, false, began)...)

		began = time.Now()
		fresh := a.begin(t, number(uint64(1000+len(joined))), normal)
		if err := fresh.Join(t.Context(), []string{peers[0].at()}); err != nil {
			t.Fatal(err)
		}
		joined = append(joined, hears(t, peers, fresh.self, true, began)...)
		peers = append(peers, fresh)
	}

	parted, met := cutInHalf(t, peers)

	g, r := sim.DefaultGossip(), sim.NewRand(1, "model", 0)
	var modelDead, modelJoined, modelParted, modelMet []time.Duration
	for range 4000 {
		noticed, missed := g.Detection(members, members, r), g.Detection(members, members/2, r)
		for range 16 {
			modelParted = append(modelParted, missed+g.Reach(members/2, members/2, r))
			modelMet = append(modelMet, g.Return(members, members/2, r))
			modelDead = append(modelDead, noticed+g.Reach(members, 1, r))
			modelJoined = append(modelJoined, g.Reach(members, 1, r))
		}
	}
	for _, c := range []struct {
		what      string
		got, want []time.Duration
		percent   [2]int
		slack     [2]time.Duration
	}{
		{"a death", dead, modelDead, [2]int{50, 80}, [2]time.Duration{500 * time.Millisecond, 500 * time.Millisecond}},
		{"a newcomer", joined, modelJoined, [2]int{50, 80}, [2]time.Duration{300 * time.Millisecond, 300 * time.Millisecond}},
		{"one beyond a cut", parted, modelParted, [2]int{50, 80}, [2]time.Duration{500 * time.Millisecond, time.Second}},
		// What misses a member is told half a minute later: about 15 %, but of a single cut it can be more than a third.
		{"one who is back", met, modelMet, [2]int{25, 50}, [2]time.Duration{time.Second, 2 * time.Second}},
	} {
		slices.Sort(c.got)
		slices.Sort(c.want)
		for i, q := range c.percent {
			got, want := c.got[len(c.got)*q/100], c.want[len(c.want)*q/100]
			t.Logf("%d%% hear of %s within %v, by the model within %v", q, c.what, got, want)
			if got < want*7/10-c.slack[i]/2 || got > want*14/10+c.slack[i] {
				t.Errorf("%d%% hear of %s within %v, by the model within %v", q, c.what, got, want)
			}
		}
	}
}

// knowMost waits until the peers know nearly all of each other. Now and then news misses a member, which learns of it
// by the next exchange of everything: that is not waited for.
func knowMost(t *testing.T, peers []*peer) {
	t.Helper()
	eventually(t, func() error {
		known := 0
		for _, p := range peers {
			known += len(p.Members())
		}
		if known < len(peers)*len(peers)*95/100 {
			return fmt.Errorf("%d members know %d on average", len(peers), known/len(peers))
		}
		return nil
	})
}

// cutInHalf cuts the network between two halves of the peers until each has forgotten the other, and returns when, for
// every pair of one from each, the one had heard that the other is dead, and when, after somebody had found the other
// half, that it is not.
func cutInHalf(t *testing.T, peers []*peer) (parted, met []time.Duration) {
	t.Helper()
	one, other := peers[:len(peers)/2], peers[len(peers)/2:]
	began := time.Now()
	part(one, other)
	parted = allHear(t, one, other, false, began)
	time.Sleep(linger)
	for _, p := range peers {
		p.network.cutOff(nil)
	}
	began = time.Now()
	if err := one[0].Join(t.Context(), []string{other[0].at()}); err != nil {
		t.Fatal(err)
	}
	return parted, allHear(t, one, other, true, began)
}

// part cuts the network between two parts of a cluster.
func part(one, other []*peer) {
	for _, p := range one {
		p.network.cutOff(other)
	}
	for _, p := range other {
		p.network.cutOff(one)
	}
}

// allHear waits until most on each side have heard of a change of most on the other: the rest may miss so much news,
// and learns of it by the next exchange of everything.
func allHear(t *testing.T, one, other []*peer, alive bool, began time.Time) (times []time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	heard := func(one, other []*peer) (n int) {
		for _, p := range one {
			for _, o := range other {
				if p.knows(o.self) == alive {
					n++
				}
			}
		}
		return n
	}
	all := 2 * len(one) * len(other)
	for ; len(times) < all*85/100 && ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		for n := heard(one, other) + heard(other, one); len(times) < n; {
			times = append(times, time.Since(began))
		}
	}
	if ctx.Err() != nil {
		t.Fatalf("of %d pairs %d have not heard after %v", all, all-len(times), time.Since(began))
	}
	return times
}

// linger is how long the members of the model's test remember the dead.
const linger = 5 * time.Second

// hears waits until all of peers but a few have heard of a member's change, and returns when each had.
func hears(t *testing.T, peers []*peer, of Member, alive bool, began time.Time) (times []time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	for left := slices.Clone(peers); len(left) > max(1, len(peers)/32) && ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		left = slices.DeleteFunc(left, func(p *peer) bool {
			heard := p.knows(of) == alive
			if heard {
				times = append(times, time.Since(began))
			}
			return heard
		})
	}
	if ctx.Err() != nil {
		t.Fatalf("%d of %d have not heard of the change of %s after %v", len(peers)-len(times), len(peers), of.Addr, time.Since(began))
	}
	return times
}

// TestModelAtAnotherPace: at a slower pace, all but one of 16 members hear of deaths as the model says.
func TestModelAtAnotherPace(t *testing.T) {
	testtier.FullOnly(t)
	const rings, members, deaths, pace = 6, 16, 6, 2 * DefaultPace
	var got, want []time.Duration
	for range rings {
		inMemory(t, pace, func(t *testing.T, a *memNetwork) {
			var peers []*peer
			for i := range members {
				p := a.begin(t, number(uint64(i+1)), paced(pace), func(c *Config) { c.Retransmit = 4 }) // of 16, half as often misses one in a hundred
				if i > 0 {
					if err := p.Join(t.Context(), []string{peers[0].at()}); err != nil {
						t.Fatal(err)
					}
				}
				peers = append(peers, p)
			}
			knowMost(t, peers)
			for range deaths {
				killed := peers[len(peers)-1]
				peers = peers[:len(peers)-1]
				began := time.Now()
				killed.Close()
				got = append(got, hears(t, peers, killed.self, false, began)...)
			}
		})
	}
	g, r := sim.PacedGossip(pace), sim.NewRand(1, "model", 0)
	for range 4000 {
		want = append(want, g.Detection(members, members, r)+g.Reach(members, 1, r))
	}
	slices.Sort(got)
	slices.Sort(want)
	median, model := got[len(got)/2], want[len(want)/2]
	t.Logf("half hear of a death within %v, by the model within %v", median, model)
	if median < model*2/3 || median > model*3/2 {
		t.Errorf("half hear of a death within %v, by the model within %v", median, model)
	}
}

// TestMinorityHears: of five members that are cut in two, the smaller part knows that the others are gone soon enough
// to refuse writes, and does not take the failed probes for its own slowness for long.
func TestMinorityHears(t *testing.T) {
	testtier.FullOnly(t)
	const rings = 40
	var took []time.Duration
	for range rings {
		inMemory(t, DefaultPace, func(t *testing.T, a *memNetwork) {
			var peers []*peer
			for i := range 5 {
				peers = append(peers, a.begin(t, number(uint64(i+1)), paced(DefaultPace)))
				if err := peers[i].Join(t.Context(), []string{peers[0].at()}); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(10*DefaultPace + time.Duration(a.random.Int64N(int64(10*DefaultPace))))
			began, few, most := time.Now(), peers[:2], peers[2:]
			part(few, most)
			for _, p := range few {
				for len(p.Members()) > len(few) && time.Since(began) < patience {
					time.Sleep(50 * time.Millisecond)
				}
			}
			took = append(took, time.Since(began))
		})
	}
	slices.Sort(took)
	median, worst := took[rings/2], took[rings-1]
	t.Logf("half of the minorities know within %v, all within %v", median, worst)
	if median > 7*DefaultPace || worst > 11*DefaultPace {
		t.Errorf("half of the minorities know within %v, all within %v", median, worst)
	}
}

// TestMisses compares how many members news of a newcomer misses with the model, the less often each passes it on the
// more. There are as many rings of each kind as it takes for the share to be within half of the model's.
func TestMisses(t *testing.T) {
	testtier.FullOnly(t)
	if raced.Enabled {
		t.Skip("compares figures: the race detector sees as much in TestModel")
	}
	const newcomers = 20
	for _, c := range []struct{ rings, members, retransmit int }{{6, 20, 2}, {1, 64, 1}, {1, 110, 1}, {2, 64, 2}} {
		t.Run(fmt.Sprintf("%d members, retransmit %d", c.members, c.retransmit), func(t *testing.T) {
			missed, told := 0, 0
			for range c.rings {
				m, n := missNews(t, c.members, c.retransmit, newcomers)
				missed, told = missed+m, told+n
			}
			g := sim.PacedGossip(DefaultPace)
			g.Retransmit = c.retransmit
			got, want := float64(missed)/float64(told), g.Misses(c.members+newcomers/2)
			t.Logf("news misses %.4f of the members, by the model %.4f", got, want)
			if got < want/2-0.005 || got > 1.5*want+0.005 {
				t.Errorf("news misses %.4f of the members, by the model %.4f", got, want)
			}
		})
	}
}

// missNews has newcomers join a ring, one after the other, and returns how often a member did not hear of one, of how
// many times that it should have.
func missNews(t *testing.T, members, retransmit, newcomers int) (missed, told int) {
	const pace = DefaultPace
	inMemory(t, pace, func(t *testing.T, a *memNetwork) {
		var peers []*peer
		join := func() *peer {
			p := a.begin(t, number(uint64(len(peers)+1)), paced(pace), func(cfg *Config) { cfg.Retransmit, cfg.SyncInterval = retransmit, time.Hour })
			if len(peers) > 0 {
				if err := p.Join(t.Context(), []string{peers[a.random.IntN(len(peers))].at()}); err != nil {
					t.Fatal(err)
				}
			}
			peers = append(peers, p)
			return p
		}
		for range members {
			join()
		}
		for i := range 2 * members { // exchanges once around tell the last everything, and once more all others
			if err := peers[i%members].Join(t.Context(), []string{peers[(i+1)%members].at()}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(20 * pace)
		for range newcomers {
			fresh := join()
			time.Sleep(20 * pace)
			for _, p := range peers[:len(peers)-1] {
				told++
				if !p.knows(fresh.self) {
					missed++
				}
			}
		}
	})
	return missed, told
}
