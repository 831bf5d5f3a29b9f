package channels_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/channels"
)

// The tests in this file check rule 54: "A subscriber that has missed an acknowledged message is disconnected."

// gapEar also records when it is told of missed messages. Each delivery to it takes the time cost.
type gapEar struct {
	ear
	cost time.Duration
}

func (e *gapEar) Hear(n *channels.News) {
	time.Sleep(e.cost)
	e.ear.Hear(&channels.News{Message: &channels.Message{Text: n.Text[:min(len(n.Text), 10)]}})
}

func (e *gapEar) Missed() {
	e.ear.Hear(&channels.News{Message: &channels.Message{Text: []byte("gap")}})
}

func listenForGaps(t *testing.T, b *channels.Bus, topic channels.Topic, cost time.Duration) *ear {
	t.Helper()
	e := &gapEar{cost: cost}
	if err := b.Subscribe(e, []channels.Topic{topic}, func(channels.Topic) {}); err != nil {
		t.Fatal(err)
	}
	return &e.ear
}

// A server that needs many seconds to deliver a burst responds to each call promptly, and loses nothing.
func TestLongFanOut(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		e := listenForGaps(t, w.buses["p01"], channels.Topic{Name: "a"}, 10*time.Millisecond)
		var burst []*channels.Message
		var want []string
		for i := range 3000 {
			want = append(want, fmt.Sprint(i))
			burst = append(burst, &channels.Message{Channel: []byte("a"), Text: []byte(want[i])})
		}
		go w.buses["p00"].Publish(burst)
		time.Sleep(50 * time.Millisecond)
		late := listen(t, w.buses["p00"], channels.Channel, "b") // its announcement shares the calls with the burst
		publish(w.buses["p01"], "b", "1")
		time.Sleep(time.Minute)
		hears(t, late, "1")
		hears(t, e, want...)
	})
}

// Each message arrives once and in order, although most responses are lost.
func TestFailedCallsAreRepeated(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w, calls := newWorld(t, 2), 0
		w.spoil = func(q *chordv1.RelayRequest) bool {
			if len(q.GetPublications()) == 0 {
				return false
			}
			calls++
			return calls%3 != 0
		}
		e := listenForGaps(t, w.buses["p01"], channels.Topic{Name: "a"}, 0)
		var want []string
		for i := range 100 {
			want = append(want, fmt.Sprint(i))
			publish(w.buses["p00"], "a", want[i])
			time.Sleep(300 * time.Millisecond)
		}
		time.Sleep(time.Minute)
		hears(t, e, want...)
	})
}

// A short outage only delays messages. After a longer one, the subscribers of their topics learn of the gap before they
// get another message. The subscribers of a restarted server get neither.
func TestOutage(t *testing.T) {
	for _, test := range []struct {
		outage   time.Duration
		restarts bool
		want     []string
	}{
		{8 * time.Second, false, []string{"1", "2", "3"}},
		{40 * time.Second, false, []string{"gap", "3"}},
		{5500 * time.Millisecond, true, []string{"3"}},
	} {
		raced.Bubble(t, func(t *testing.T) {
			w := newWorld(t, 2)
			subscribe := func(kind channels.Kind, name string) *ear {
				return listenForGaps(t, w.buses["p01"], channels.Topic{Kind: kind, Name: name}, 0)
			}
			e, like, other := subscribe(channels.Channel, "a"), subscribe(channels.Pattern, "a*"), subscribe(channels.Channel, "b")
			publish(w.buses["p00"], "c", "")
			w.set(func() { w.dead["p01"] = true })
			publish(w.buses["p00"], "a", "1")
			publish(w.buses["p00"], "a", "2")
			time.Sleep(test.outage)
			if test.restarts {
				w.buses["p01"].Close()
				w.join(t, "p01")
				e, like = subscribe(channels.Channel, "a"), subscribe(channels.Pattern, "a*")
			}
			w.set(func() { w.dead["p01"] = false })
			publish(w.buses["p00"], "a", "3")
			time.Sleep(3 * time.Second)
			hears(t, e, test.want...)
			hears(t, like, test.want...)
			hears(t, other)
		})
	}
}

// A call can be in flight while its destination restarts. The earlier process may have delivered its messages, so a
// client that has reconnected must not get them again.
func TestRetryReachesRestartedServer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		var retry atomic.Pointer[chordv1.RelayRequest]
		w.spoil = func(q *chordv1.RelayRequest) bool {
			if len(q.GetPublications()) == 0 || string(q.GetPublications()[0].GetMessage()) != "1" {
				return false
			}
			retry.Store(q)
			return true
		}
		e := listen(t, w.buses["p01"], channels.Channel, "a")
		publish(w.buses["p00"], "a", "1")
		time.Sleep(100 * time.Millisecond)
		hears(t, e, "1")

		w.set(func() { w.slow["p01"] = 100 * time.Millisecond }) // so that no newer call overtakes the retry
		w.buses["p01"].Close()
		restarted := w.join(t, "p01")
		e = listen(t, restarted, channels.Channel, "a")
		if _, err := restarted.Relay(t.Context(), retry.Load()); err != nil {
			t.Fatal(err)
		}
		publish(w.buses["p00"], "a", "2")
		time.Sleep(3 * time.Second)
		hears(t, e, "2")
	})
}

// The same holds if no response of the earlier process has ever reached the sender.
func TestRetryReachesSuccessorOfUnknownProcess(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 0)
		var restarted atomic.Bool
		w.spoil = func(*chordv1.RelayRequest) bool { return !restarted.Load() }
		w.cut = func(from, _ string) bool { return from == "p01" }
		first := listen(t, w.join(t, "p01"), channels.Channel, "a")
		w.set(func() { w.slow["p01"] = 600 * time.Millisecond }) // the message is queued during the first call
		publish(w.join(t, "p00"), "a", "1")
		time.Sleep(2 * time.Second)

		w.buses["p01"].Close()
		time.Sleep(time.Millisecond) // so that its last response is lost too
		second := listen(t, w.join(t, "p01"), channels.Channel, "a")
		restarted.Store(true)
		w.set(func() { w.cut, w.slow["p01"] = nil, 0 })
		time.Sleep(10 * time.Second)
		if got := append(first.take(), second.take()...); !slices.Equal(got, []string{"1"}) {
			t.Errorf("the two processes delivered %q, want the message once", got)
		}
	})
}

// A restarted server that discards a message disconnects its subscribers before they get the next one.
func TestDiscardedMessageIsReportedFirst(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		listen(t, w.buses["p01"], channels.Channel, "a")
		publish(w.buses["p00"], "a", "0")
		w.set(func() { w.cut = func(from, _ string) bool { return from == "p01" } })
		w.buses["p01"].Close()
		e := listenForGaps(t, w.join(t, "p01"), channels.Topic{Name: "a"}, 0)

		w.set(func() { w.slow["p01"] = 100 * time.Millisecond })
		go publish(w.buses["p00"], "a", "1")
		time.Sleep(50 * time.Millisecond)
		publish(w.buses["p00"], "a", "2")
		if got := e.take(); slices.Index(got, "gap") != 0 || !slices.Contains(got, "2") {
			t.Errorf("heard %q, want the gap before the second message", got)
		}
	})
}

// Each limit on queued messages reports what it drops.
func TestOverflowIsReported(t *testing.T) {
	const channel = "__keyevent@0__:del"
	large := make([]byte, 1<<20)
	burst := slices.Repeat([]*channels.Message{{Channel: []byte(channel), Text: large}}, 70)
	for name, overflow := range map[string]func(w *world, b *channels.Bus){
		"slow server": func(w *world, b *channels.Bus) {
			w.set(func() { w.slow["p01"] = 900 * time.Millisecond })
			b.Publish(burst)
		},
		"unreachable server": func(w *world, b *channels.Bus) {
			w.set(func() { w.dead["p01"] = true })
			publish(b, channel, "")
			b.Publish(burst[:20])
			w.set(func() { w.dead["p01"] = false })
		},
		"notifications": func(_ *world, b *channels.Bus) {
			b.Gone([]byte("first"), false)
			time.Sleep(time.Microsecond) // the others queue while that one is in flight
			for range 40 {
				b.Gone(large, false)
			}
		},
	} {
		raced.Bubble(t, func(t *testing.T) {
			w := newWorld(t, 2)
			e := listenForGaps(t, w.buses["p01"], channels.Topic{Name: channel}, 0)
			time.Sleep(time.Second) // a call from p01 would make it count as reachable
			overflow(w, w.buses["p00"])
			time.Sleep(time.Minute)
			if heard := e.take(); !slices.Contains(heard, "gap") {
				t.Errorf("%s: got %d messages, and no report of the others", name, len(heard))
			}
		})
	}
}

// outdatedWire sends the requests of release ec927ce1.
type outdatedWire struct{ wire }

func (c outdatedWire) Relay(ctx context.Context, to string, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	q.Divisible = false
	return c.wire.Relay(ctx, to, q)
}

// A server of release ec927ce1 may not recognize a repeated call, so it is sent each message only once.
func TestNoRepetitionForOutdatedServer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w, sent := newWorld(t, 1), new(ear)
		old := channels.New(channels.Setup{Addr: "old", Process: place{w, "old"}, Peers: outdatedWire{wire{w, "old"}}})
		defer old.Close()
		w.buses["old"] = old
		w.spoil = func(q *chordv1.RelayRequest) bool {
			for _, m := range q.GetPublications() {
				sent.Hear(&channels.News{Message: &channels.Message{Text: m.GetMessage()}})
			}
			return len(q.GetPublications()) > 0
		}
		listen(t, old, channels.Channel, "a")
		publish(w.buses["p00"], "a", "1")
		publish(w.buses["p00"], "a", "2")
		time.Sleep(time.Minute)
		hears(t, sent, "1", "2")
	})
}
