package channels_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/channels"
)

// world is a ring of processes that only carry messages. Each knows the next two.
type world struct {
	mu    sync.Mutex
	buses map[string]*channels.Bus
	dead  map[string]bool                           // refuse connections
	mute  map[string]bool                           // never answer
	slow  map[string]time.Duration                  // answer so late
	cut   func(from, to string) bool                // loses what goes from one to the other
	spoil func(q *chordv1.RelayRequest) (lost bool) // has the answer get lost
}

func newWorld(t *testing.T, n int) *world {
	w := &world{buses: map[string]*channels.Bus{}, dead: map[string]bool{}, mute: map[string]bool{}, slow: map[string]time.Duration{}}
	for i := range n {
		w.join(t, fmt.Sprintf("p%02d", i))
	}
	return w
}

func (w *world) join(t *testing.T, addr string) *channels.Bus {
	b := channels.New(channels.Setup{Addr: addr, Process: place{w, addr}, Peers: wire{w, addr}})
	t.Cleanup(b.Close)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.buses[addr] = b
	return b
}

func (w *world) set(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

// place is a process in the ring.
type place struct {
	w    *world
	addr string
}

func (p place) Nodes() []ring.Ref { return []ring.Ref{{Addr: p.addr}} }

func (p place) Neighbors(ring.ID) (ring.View, error) {
	p.w.mu.Lock()
	defer p.w.mu.Unlock()
	living := []string{p.addr} // a Bus can ask before join has registered it
	for addr := range p.w.buses {
		if addr != p.addr && !p.w.dead[addr] && !p.w.mute[addr] && (p.w.cut == nil || !p.w.cut(p.addr, addr)) {
			living = append(living, addr)
		}
	}
	slices.Sort(living)
	at := slices.Index(living, p.addr)
	view := ring.View{Self: ring.Ref{Addr: p.addr}}
	for i := 1; i <= 2; i++ {
		view.Succs = append(view.Succs, ring.Ref{Addr: living[(at+i)%len(living)]})
	}
	view.Pred = ring.Ref{Addr: living[(at+len(living)-1)%len(living)]}
	return view, nil
}

// wire is the way from a process to others.
type wire struct {
	w    *world
	addr string
}

var errAway = errors.New("nobody answers")

func call[Q, A any](ctx context.Context, c wire, to string, method func(*channels.Bus, context.Context, Q) (A, error), q Q) (answer A, err error) {
	time.Sleep(time.Millisecond)
	c.w.mu.Lock()
	b, dead := c.w.buses[to], c.w.dead[to]
	silent := c.w.mute[to] || c.w.mute[c.addr] || c.w.cut != nil && c.w.cut(c.addr, to)
	slow := c.w.slow[to]
	c.w.mu.Unlock()
	select {
	case <-time.After(slow):
	case <-ctx.Done():
	}
	switch {
	case silent:
		<-ctx.Done()
		return answer, ctx.Err()
	case b == nil || dead:
		return answer, errAway
	}
	return method(b, ctx, q)
}

func (c wire) Relay(ctx context.Context, to string, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	answer, err := call(ctx, c, to, (*channels.Bus).Relay, q)
	if c.w.spoil != nil && c.w.spoil(q) {
		return nil, errAway
	}
	return answer, err
}

func (c wire) Subscriptions(ctx context.Context, to string, q *chordv1.SubscriptionsRequest) (*chordv1.SubscriptionsResponse, error) {
	return call(ctx, c, to, (*channels.Bus).Subscriptions, q)
}

// ear is a client that has subscribed.
type ear struct {
	mu    sync.Mutex
	heard []string
}

func (e *ear) Hear(n *channels.News) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.heard = append(e.heard, string(n.Text))
}

// take returns what the client has heard since the last time.
func (e *ear) take() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	heard := e.heard
	e.heard = nil
	return heard
}

func listen(t *testing.T, b *channels.Bus, kind channels.Kind, name string) *ear {
	t.Helper()
	e := new(ear)
	if err := b.Subscribe(e, []channels.Topic{{Kind: kind, Name: name}}, func(channels.Topic) {}); err != nil {
		t.Fatal(err)
	}
	return e
}

func publish(b *channels.Bus, channel, text string) int {
	return b.Publish([]*channels.Message{{Channel: []byte(channel), Text: []byte(text)}})[0]
}

func hears(t *testing.T, e *ear, want ...string) {
	t.Helper()
	if got := e.take(); !slices.Equal(got, want) {
		t.Errorf("heard %q, want %q", got, want)
	}
}

// Who has been told of a subscription hears whatever is published afterwards, wherever that is, and everybody is told
// how many have heard it.
func TestEverywhere(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 30)
		one, like, other := listen(t, w.buses["p03"], channels.Channel, "news"), listen(t, w.buses["p17"], channels.Pattern, "n?w*"), listen(t, w.buses["p17"], channels.Shard, "news")
		for addr, b := range w.buses {
			if n := publish(b, "news", addr); n != 2 {
				t.Errorf("at %s, %d heard it", addr, n)
			}
			hears(t, one, addr)
			hears(t, like, addr)
		}
		if n := publish(w.buses["p05"], "old", "x"); n != 0 {
			t.Errorf("%d heard what nobody wants", n)
		}
		hears(t, other)
		if !w.buses["p03"].Unsubscribe(one, channels.Topic{Name: "news"}) {
			t.Error("there was no subscription")
		}
		if n := publish(w.buses["p05"], "news", "x"); n != 1 {
			t.Errorf("%d heard it, want 1", n)
		}
		hears(t, one)
	})
}

// A process that has just come publishes to all, and its clients hear all.
func TestNewcomer(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 10)
		old := listen(t, w.buses["p03"], channels.Channel, "a")
		publish(w.buses["p07"], "a", "1")
		b := w.join(t, "p99")
		if n := publish(b, "a", "2"); n != 1 {
			t.Errorf("%d heard the newcomer", n)
		}
		hears(t, old, "1", "2")
		young := listen(t, w.join(t, "p98"), channels.Channel, "a")
		if n := publish(w.buses["p07"], "a", "3"); n != 2 {
			t.Errorf("%d heard it, want 2", n)
		}
		hears(t, young, "3")
	})
}

// What a publisher says comes once and in its order, also while others talk, and subscriptions come and go.
func TestOrder(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 5)
		var ears []*ear
		for _, b := range w.buses {
			ears = append(ears, listen(t, b, channels.Channel, "a"), listen(t, b, channels.Pattern, "*"))
		}
		const publishers, rounds, messages = 4, 20, 7
		var talking sync.WaitGroup
		for addr, b := range w.buses {
			for i := range publishers {
				talking.Go(func() {
					for round := range rounds {
						var all []*channels.Message
						for m := range messages {
							all = append(all, &channels.Message{Channel: []byte("a"), Text: fmt.Appendf(nil, "%s.%d %03d", addr, i, round*messages+m)})
						}
						for _, n := range b.Publish(all) {
							if n != len(ears) {
								t.Errorf("%d heard it, want %d", n, len(ears))
							}
						}
					}
				})
			}
			talking.Go(func() {
				for i := range rounds {
					e, topic := new(ear), channels.Topic{Name: fmt.Sprint(addr, i)}
					_ = b.Subscribe(e, []channels.Topic{topic}, func(channels.Topic) {})
					for other := range w.buses {
						if publish(w.buses[other], topic.Name, other) != 1+len(w.buses) { // with those who hear everything
							t.Errorf("%s missed what was published at %s", addr, other)
						}
					}
					b.Unsubscribe(e, topic)
				}
			})
		}
		talking.Wait()
		for i, e := range ears {
			last := map[string]int{}
			for _, text := range e.take() {
				var who string
				var n int
				if _, err := fmt.Sscanf(text, "%s %d", &who, &n); err != nil {
					continue // a name of its own
				}
				if n != last[who] {
					t.Fatalf("client %d heard %d of %s, want %d", i, n, who, last[who])
				}
				last[who] = n + 1
			}
			if len(last) != len(w.buses)*publishers {
				t.Errorf("client %d heard %d publishers", i, len(last))
			}
		}
	})
}

// Processes that die or fall silent hold nobody up for long, and are heard again when they are back.
func TestFailures(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 6)
		lost, silent, kept := listen(t, w.buses["p01"], channels.Channel, "a"), listen(t, w.buses["p02"], channels.Channel, "a"), listen(t, w.buses["p03"], channels.Channel, "a")
		for range 1000 { // calls that the others remember when this process has forgotten them
			publish(w.buses["p00"], "a", "0")
		}
		for _, e := range []*ear{lost, silent, kept} {
			if n := len(e.take()); n != 1000 {
				t.Errorf("heard %d messages, want 1000", n)
			}
		}
		if n := publish(w.buses["p00"], "a", "1"); n != 3 {
			t.Errorf("%d heard it, want 3", n)
		}
		w.set(func() { w.dead["p01"], w.mute["p02"] = true, true })
		began := time.Now()
		if n := publish(w.buses["p00"], "a", "2"); n != 1 {
			t.Errorf("%d heard it, want 1", n)
		}
		late := listen(t, w.buses["p04"], channels.Channel, "a") // the silent one is waited for
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("that took %v", took)
		}
		time.Sleep(100 * time.Millisecond) // now the call to it has failed
		began = time.Now()
		if n := publish(w.buses["p00"], "a", "3"); n != 2 {
			t.Errorf("%d heard it, want 2", n)
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("somebody waits for the dead: %v", took)
		}
		time.Sleep(2 * time.Minute) // they are forgotten
		w.set(func() { w.mute["p02"] = false })
		time.Sleep(20 * time.Second)
		for _, addr := range []string{"p00", "p02", "p05"} {
			if n := publish(w.buses[addr], "a", addr); n != 3 {
				t.Errorf("at %s, %d heard it, want 3", addr, n)
			}
		}
		hears(t, lost, "1")
		hears(t, silent, "1", "p00", "p02", "p05")
		hears(t, kept, "1", "2", "3", "p00", "p02", "p05")
		hears(t, late, "3", "p00", "p02", "p05")
	})
}

// However slow a process is, a command waits for a second at most, and hears of the others meanwhile.
func TestPrompt(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		listen(t, w.buses["p00"], channels.Channel, "a")
		w.set(func() { w.slow["p01"] = 1900 * time.Millisecond })
		for what, do := range map[string]func(b *channels.Bus){
			"publish": func(b *channels.Bus) {
				if n := publish(b, "a", "1"); n != 1 {
					t.Errorf("%d heard it, want 1", n)
				}
			},
			"subscribe": func(b *channels.Bus) { listen(t, b, channels.Channel, "b") },
			"names": func(b *channels.Bus) {
				if names, err := b.Names(channels.Channel, []byte("a")); err != nil || !slices.Equal(names, []string{"a"}) {
					t.Errorf("got %q, %v", names, err)
				}
			},
		} {
			b, began := w.join(t, what), time.Now() // it knows nobody yet
			if do(b); time.Since(began) > time.Second {
				t.Errorf("%s took %v", what, time.Since(began))
			}
		}
	})
}

// A process that is slow, but answers, gets all that is published. So does one that hangs for a moment.
func TestSlow(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		e := listen(t, w.buses["p01"], channels.Channel, "a")
		publish(w.buses["p00"], "a", "0")
		e.take()
		w.set(func() { w.slow["p01"] = 900 * time.Millisecond })
		many := make([]*channels.Message, 5000) // more than a few calls carry
		for i := range many {
			many[i] = &channels.Message{Channel: []byte("a"), Text: fmt.Append(nil, i)}
		}
		w.buses["p00"].Publish(many)
		publish(w.buses["p00"], "a", "last")
		time.Sleep(10 * time.Second)
		heard := e.take()
		if len(heard) != len(many)+1 || heard[len(many)] != "last" {
			t.Errorf("heard %d messages, want %d", len(heard), len(many)+1)
		}

		w.set(func() { delete(w.slow, "p01"); w.mute["p01"] = true })
		var publishing sync.WaitGroup
		publishing.Go(func() { publish(w.buses["p00"], "a", "repeated") })
		time.Sleep(100 * time.Millisecond)
		publishing.Go(func() { publish(w.buses["p00"], "a", "kept") })
		time.Sleep(100 * time.Millisecond)
		w.set(func() { w.mute["p01"] = false })
		publishing.Wait()
		time.Sleep(10 * time.Second)
		hears(t, e, "repeated", "kept")
	})
}

// tally is a client that only counts.
type tally struct{ atomic.Int64 }

func (c *tally) Hear(*channels.News) { c.Add(1) }

// What waits for a process that is too slow for all that is published is bounded.
func TestTooSlow(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		c := new(tally)
		if err := w.buses["p01"].Subscribe(c, []channels.Topic{{Name: "a"}}, func(channels.Topic) {}); err != nil {
			t.Fatal(err)
		}
		publish(w.buses["p00"], "a", "")
		w.set(func() { w.slow["p01"] = 1900 * time.Millisecond })
		large := &channels.Message{Channel: []byte("a"), Text: make([]byte, 1<<20)}
		var publishing sync.WaitGroup
		for range 200 {
			publishing.Go(func() { w.buses["p00"].Publish([]*channels.Message{large}) })
		}
		publishing.Wait()
		time.Sleep(10 * time.Minute)
		if n := c.Load(); n < 60 || n > 70 {
			t.Errorf("%d messages of 1 MiB waited, want 64 MiB", n)
		}
	})
}

// A process that was started again, which nobody has noticed, knows nothing of what was wanted before.
func TestRestart(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		e := listen(t, w.buses["p00"], channels.Channel, "a")
		w.buses["p01"].Close()
		again := w.join(t, "p01")
		listen(t, w.buses["p00"], channels.Channel, "b")
		if n := publish(again, "a", "1"); n != 1 {
			t.Errorf("%d heard it, want 1", n)
		}
		hears(t, e, "1")
	})
}

// Who subscribes while the others are being told that nobody wants the channel any more hears it nevertheless.
func TestSubscribeAgain(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		b := w.buses["p00"]
		b.Unsubscribe(listen(t, b, channels.Channel, "a"), channels.Topic{Name: "a"})
		go func() { // which tells them that, too
			_ = b.Subscribe(new(ear), []channels.Topic{{Name: "b"}}, func(channels.Topic) {})
		}()
		time.Sleep(time.Millisecond / 2)
		e := listen(t, b, channels.Channel, "a")
		time.Sleep(10 * time.Millisecond)
		if n := publish(w.buses["p01"], "a", "1"); n != 1 {
			t.Errorf("%d heard it, want 1", n)
		}
		hears(t, e, "1")
	})
}

// Two halves of a ring that was cut find each other again.
func TestCut(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 8)
		even, odd := listen(t, w.buses["p02"], channels.Channel, "a"), listen(t, w.buses["p05"], channels.Channel, "a")
		publish(w.buses["p00"], "a", "1")
		w.set(func() { w.cut = func(from, to string) bool { return (from[2]^to[2])&1 != 0 } })
		publish(w.buses["p00"], "a", "2")
		time.Sleep(5 * time.Minute)
		publish(w.buses["p00"], "a", "3")
		publish(w.buses["p01"], "a", "4")
		w.set(func() { w.cut = nil })
		time.Sleep(20 * time.Second)
		for _, addr := range []string{"p00", "p01"} {
			if n := publish(w.buses[addr], "a", addr); n != 2 {
				t.Errorf("at %s, %d heard it, want 2", addr, n)
			}
		}
		hears(t, even, "1", "2", "3", "p00", "p01")
		hears(t, odd, "1", "4", "p00", "p01")
	})
}

// When answers get lost, no message comes twice, and processes agree again on what is wanted.
func TestLostAnswers(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 3)
		r := rand.New(rand.NewPCG(1, 1))
		w.spoil = func(*chordv1.RelayRequest) bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return r.IntN(3) == 0
		}
		e, seen := new(ear), make(map[string]bool)
		for i := range 200 {
			topic := channels.Topic{Name: fmt.Sprint(i % 7)}
			if err := w.buses["p00"].Subscribe(e, []channels.Topic{topic}, func(channels.Topic) {}); err != nil {
				t.Fatal(err)
			}
			publish(w.buses["p01"], topic.Name, fmt.Sprint(i))
			for _, text := range e.take() {
				if seen[text] {
					t.Fatalf("heard %q twice", text)
				}
				seen[text] = true
			}
			if i%3 == 0 {
				w.buses["p00"].Unsubscribe(e, topic)
			}
		}
		w.set(func() { w.spoil = nil })
		time.Sleep(20 * time.Second)
		synctest.Wait()
		for i := range 7 {
			listen(t, w.buses["p00"], channels.Channel, fmt.Sprint(i))
			if n := publish(w.buses["p02"], fmt.Sprint(i), "x"); n == 0 {
				t.Errorf("nobody heard %d", i)
			}
		}
	})
}

// Whoever asks is told of the subscriptions at all processes.
func TestSubscriptions(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 4)
		listen(t, w.buses["p00"], channels.Channel, "a")
		listen(t, w.buses["p01"], channels.Channel, "a")
		listen(t, w.buses["p01"], channels.Channel, "b")
		listen(t, w.buses["p02"], channels.Pattern, "*")
		b := w.buses["p03"]
		if names, err := b.Names(channels.Channel, nil); err != nil || !slices.Equal(names, []string{"a", "b"}) {
			t.Errorf("got %q, %v", names, err)
		}
		if names, err := b.Names(channels.Channel, []byte("[b-c]")); err != nil || !slices.Equal(names, []string{"b"}) {
			t.Errorf("got %q, %v", names, err)
		}
		if n := b.Clients(channels.Channel, [][]byte{[]byte("a"), []byte("x"), []byte("b")}); !slices.Equal(n, []int{2, 0, 1}) {
			t.Errorf("got %d", n)
		}
	})
}

// repeating sends every Relay twice, as rpc.Peers does when a change of the route loses the response.
type repeating struct{ wire }

func (c repeating) Relay(ctx context.Context, to string, q *chordv1.RelayRequest) (*chordv1.RelayResponse, error) {
	_, _ = c.wire.Relay(ctx, to, q)
	return c.wire.Relay(ctx, to, q)
}

func TestRepeatedRelay(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newWorld(t, 2)
		e := listen(t, w.buses["p00"], channels.Channel, "a")
		sender := channels.New(channels.Setup{Addr: "p02", Process: place{w, "p02"}, Peers: repeating{wire{w, "p02"}}})
		defer sender.Close()
		w.set(func() { w.buses["p02"] = sender })
		for _, text := range []string{"1", "2"} {
			if n := publish(sender, "a", text); n != 1 {
				t.Errorf("%d subscribers received message %s, want 1", n, text)
			}
		}
		hears(t, e, "1", "2")
	})
}
