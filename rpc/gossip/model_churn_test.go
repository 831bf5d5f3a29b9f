package gossip

import (
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// cluster is real or simulated gossip. Members are numbered in the order of their starts.
type cluster struct {
	join  func()
	crash func(member int)
	sleep func(time.Duration)
	lists func(member int) int // how many other members it considers alive
}

// churn crashes one member per round, and starts a newcomer before the crash can have been detected. It returns the size
// of each survivor's list after each round, and how long each took to drop the dead member.
func (c cluster) churn(members, rounds int) (sizes []int, detected []time.Duration) {
	const step, round = 100 * time.Millisecond, 90 * time.Second // long enough for a full state sync
	var alive []int
	for i := range members {
		alive = append(alive, i)
	}
	for i := range rounds {
		victim := 1 + 7*i%(members-1) // member 0 is the seed
		c.crash(alive[victim])
		c.sleep(step)
		c.join()
		alive = append(slices.Delete(alive, victim, victim+1), members+i)
		// The news of the newcomer comes first, so a list grows before it shrinks.
		grown, waiting := map[int]bool{}, slices.Clone(alive)
		for t := 2 * step; t <= round; t += step {
			c.sleep(step)
			waiting = slices.DeleteFunc(waiting, func(m int) bool {
				size := c.lists(m)
				grown[m] = grown[m] || size == members
				dropped := grown[m] && size < members
				if dropped {
					detected = append(detected, t)
				}
				return dropped
			})
		}
		for _, m := range alive {
			sizes = append(sizes, c.lists(m))
		}
	}
	slices.Sort(detected)
	return sizes, detected
}

// TestModelUnderChurn plays the same crashes and joins on memberlist and on a simulated ring.
func TestModelUnderChurn(t *testing.T) {
	testtier.FullOnly(t)
	const members, rounds = 16, 40
	var sizes []int
	var detected []time.Duration
	inMemory(t, DefaultPace, func(t *testing.T, a *memNetwork) {
		sizes, detected = realCluster(t, a, members).churn(members, rounds)
	})
	modelSizes, modelDetected := simulatedCluster(t, members).churn(members, rounds)
	if want := slices.Repeat([]int{members - 1}, members*rounds); !slices.Equal(sizes, want) || !slices.Equal(modelSizes, want) {
		t.Errorf("the lists have the sizes\n%v\nand in the simulator\n%v\nwant %d", sizes, modelSizes, members-1)
	}
	for _, percent := range []int{50, 90} {
		got, model := detected[len(detected)*percent/100], modelDetected[len(modelDetected)*percent/100]
		t.Logf("%d%% drop a dead member within %v, and in the simulator within %v", percent, got, model)
		if model < got*2/3 || model > got*3/2 {
			t.Errorf("%d%% drop a dead member within %v, but in the simulator within %v", percent, got, model)
		}
	}
}

func realCluster(t *testing.T, a *memNetwork, members int) cluster {
	var peers []*peer
	join := func() {
		peers = append(peers, a.begin(t, number(uint64(len(peers)+1)), paced(DefaultPace)))
		if err := peers[len(peers)-1].Join(t.Context(), []string{peers[0].at()}); err != nil {
			t.Fatal(err)
		}
	}
	for range members {
		join()
	}
	time.Sleep(2 * time.Minute)
	return cluster{join, func(i int) { peers[i].Close() }, time.Sleep, func(i int) int { return len(peers[i].Members()) - 1 }}
}

func simulatedCluster(t *testing.T, members int) cluster {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	o := sim.DefaultOptions()
	o.Latency, o.Bare, o.Gossip = sim.Constant(latency), true, sim.DefaultGossip()
	o.Gossip.On = true
	w, err := sim.New(o)
	must(err)
	t.Cleanup(func() { must(w.Close()) })
	must(w.Bootstrap(members))
	sleep := func(d time.Duration) { must(w.Run(w.Now() + d)) }
	sleep(time.Second)
	join := func() {
		h := w.AddHost()
		w.Go(func() { _ = h.Join(w.Host(0)) }) // the lists show a failure
	}
	return cluster{join, func(i int) { w.Host(i).Kill() }, sleep, func(i int) int { return w.Host(i).Process().Status().Heard }}
}
