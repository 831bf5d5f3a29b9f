package gossip

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

// Nobody takes a process that stops in order for dead, at whatever pace the members gossip and however many they are,
// and all know whether it may come back.
func TestStopsAreNoDeaths(t *testing.T) {
	for _, c := range []struct {
		pace           time.Duration
		members, stops int
	}{
		{100 * time.Millisecond, 6, 4},
		{DefaultPace, 2, 1},
		{DefaultPace, 6, 4},
		{DefaultPace, 40, 20},
		{5 * time.Second, 6, 4},
		{20 * time.Second, 12, 8},
		{time.Minute, 6, 4},
	} {
		t.Run(fmt.Sprintf("%d at a pace of %v", c.members, c.pace), func(t *testing.T) {
			if c.members > 6 {
				testtier.FullOnly(t)
			}
			inMemory(t, c.pace, func(t *testing.T, a *memNetwork) {
				var peers []*peer
				for i := range c.members {
					peers = append(peers, a.begin(t, number(uint64(i+1)), paced(c.pace)))
				}
				for i := range 2 * c.members { // exchanges once around tell the last everything, and once more all others
					if err := peers[i%c.members].Join(t.Context(), []string{peers[(i+1)%c.members].at()}); err != nil {
						t.Fatal(err)
					}
				}
				stopped, rest := peers[:c.stops], peers[c.stops:]
				for i, p := range stopped {
					_ = p.Leave(i%2 == 0, time.Second) // that it takes too long to tell everybody is no failure
					p.Close()
					time.Sleep(3 * time.Second)
				}
				time.Sleep(time.Duration(c.members) * 10 * c.pace) // they are probed, and not there
				for _, p := range rest {
					p.mu.Lock()
					if len(p.dead) > 0 {
						t.Errorf("%s was told that %v died", p.self.Addr, p.dead)
					}
					for i, o := range stopped {
						if got, want := p.left[o.self.name()], []bool{i%2 == 0}; !slices.Equal(got, want) {
							t.Errorf("%s was told that %s stops, having left: %v, want %v", p.self.Addr, o.self.Addr, got, want)
						}
					}
					p.mu.Unlock()
				}
			})
		})
	}
}

// TestDepartures: what is told of a member that is said to be alive (+) or dead (-), that says by a farewell that it
// stops (!) or has left (/), that answers a probe (?), and that is started again (^), while half a minute passes (~).
func TestDepartures(t *testing.T) {
	for script, want := range map[string]string{
		"+ -":         "alive dead",
		"+ ! -":       "alive stops",
		"+ / -":       "alive left",
		"+ / ! / -":   "alive left",
		"+ ! / -":     "alive stops left",
		"+ - /":       "alive dead left",        // the others were faster
		"/ + -":       "left",                   // by somebody who has not heard
		"+ ! ~ + -":   "alive stops",            // the same, when it was forgotten
		"+ ! ^ + -":   "alive stops alive dead", // it came back, and died
		"+ ^ + ! -":   "alive alive stops",
		"+ / ? -":     "alive left",            // it has not ended yet
		"+ / ~ ? -":   "alive left alive dead", // it never said so
		"+ / ~ ? / -": "alive left alive left", // but does now
	} {
		t.Run(script, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				var got []string
				tell := func(what string) func(context.Context, Member) {
					return func(_ context.Context, m Member) {
						if got = append(got, what); m.Stops && !m.Left {
							got[len(got)-1] = "stops"
						}
					}
				}
				w := newWatch(t.Context(), number(1), nil, 4, Events{Alive: tell("alive"), Dead: tell("dead"), Left: tell("left")})
				defer w.close()
				m := number(2)
				for _, step := range strings.Fields(script) {
					n := &memberlist.Node{Name: m.name(), Meta: mustMeta(t, m)}
					switch step {
					case "+":
						w.NotifyJoin(n)
					case "-":
						w.NotifyLeave(n)
					case "!", "/":
						says := m
						says.Stops, says.Left = true, step == "/"
						notice, err := leaveNoticeOf(says)
						if err != nil {
							t.Fatal(err)
						}
						w.NotifyMsg(notice.text)
					case "?":
						w.NotifyPingComplete(n, time.Millisecond, nil)
					case "^":
						m.Identity.Incarnation++
					case "~":
						time.Sleep(30 * time.Second)
					}
					synctest.Wait()
				}
				if got := strings.Join(got, " "); got != want {
					t.Errorf("told: %s, want %s", got, want)
				}
			})
		})
	}
}

// Garbage is no farewell, nor is what a member says that goes on.
func TestForgedLeaveNotices(t *testing.T) {
	w := newWatch(t.Context(), number(1), nil, 4, Events{})
	defer w.close()
	w.NotifyJoin(&memberlist.Node{Name: number(2).name(), Meta: mustMeta(t, number(2))})
	notice, err := leaveNoticeOf(number(2))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "garbage", string(notice.text), string(notice.text[:16]), string(notice.text[:len(notice.text)-1]), strings.Repeat("\xff", 500)} {
		w.NotifyMsg([]byte(text))
	}
	if len(w.members()) != 1 || len(w.departures) != 0 {
		t.Errorf("there are the members %v and the departures %v, want one and none", w.members(), w.departures)
	}
}
