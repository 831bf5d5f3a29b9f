package channels_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/rpc/channels"
)

// TestRandomFaults checks rule 54 in rings that go through a series of outages. In each outage, a server is paused or
// the network is partitioned, clients subscribe and publish, a server may join, and one server may crash or stop,
// possibly for good. Between the outages, it checks that the ring neither disconnects needlessly nor keeps paying for them.
func TestRandomFaults(t *testing.T) {
	for seed := range uint64(testtier.Pick(10, 1000)) {
		inCluster(t, fmt.Sprint("seed=", seed), 3+int(seed%4), func(c *cluster) {
			c.locked(func() { c.successors = 2 * int(seed%7/5) })
			r := &trial{cluster: c, rand: rand.New(rand.NewPCG(seed, 0))}
			for i := range len(c.servers) {
				r.addrs = append(r.addrs, string(rune('a'+i)))
			}
			time.Sleep(pick(r, 0, 2*time.Minute)) // servers that are not new contact only some others
			for i := 0; i < 3 && !c.t.Failed(); i++ {
				r.outage()
				r.calm()
				r.rest()
			}
		})
	}
}

// trial is one run of TestRandomFaults.
type trial struct {
	*cluster
	rand  *rand.Rand
	addrs []string

	began            time.Time // of the latest outage
	paused, isolated string    // addresses, or empty
	side             []string  // one side of a partition that isolates no server, or nil
	busy             []*server // they have published on many channels
	clients          []subscription
	messages         []acknowledged
}

// subscription is a client whose subscription has been confirmed.
type subscription struct {
	*client
	writtenOff string // the address of a server that had been isolated for so long that it counted as crashed
}

// acknowledged is a message for which Publish has returned.
type acknowledged struct {
	channels.Message
	by       *server
	audience int  // how many of trial.clients had subscribed before
	isolated bool // its server could reach no other
}

func pick[T any](r *trial, options ...T) T { return options[r.rand.IntN(len(options))] }

func (r *trial) logf(format string, args ...any) {
	r.t.Logf("%s %s", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

func (r *trial) outage() {
	quiet := subscribeAll(r.at(pick(r, r.addrs...)), "quiet")
	r.work(8, 0)
	r.began = time.Now()
	r.breakSomething()
	longest := pick(r, time.Second, 5*time.Second, 40*time.Second)
	r.work(5, longest)
	established := slices.Clone(r.addrs)
	if r.rand.IntN(2) == 0 {
		r.join()
	}
	r.work(5, longest)
	victim := r.at(pick(r, r.addrs...))
	if n := len(r.messages); n > 0 && r.rand.IntN(2) == 0 {
		victim = r.messages[n-1].by
	}
	r.end(victim)
	r.logf("heal")
	r.heal()
	short := time.Since(r.began) < 15*time.Second
	// Returning servers find each other within 11 s, and only then does the detection begin.
	time.Sleep(11*time.Second + detection)
	r.check()
	r.paused, r.isolated = "", ""
	// After a join, the topics of a server that ends may be unknown: it has not completed its first exchange, or the
	// new server can only report that it has announced all topics.
	joined := len(r.addrs) > len(established)
	unknown := !victim.alive() && (!slices.Contains(established, victim.addr) || joined && slices.Contains(r.busy, victim))
	if short && !unknown && quiet.clients[0].server.alive() {
		quiet.areConnected()
	}
	r.side = nil
	if !r.at(victim.addr).alive() {
		r.replace(victim)
	}
}

// replace starts a server in place of one that has ended, at its address or at a new one.
func (r *trial) replace(ended *server) {
	if r.rand.IntN(2) == 0 {
		r.logf("start %s", ended.addr)
		r.start(ended.addr)
	} else {
		r.addrs = slices.DeleteFunc(r.addrs, func(addr string) bool { return addr == ended.addr })
		r.join()
	}
	time.Sleep(2 * time.Second)
}

// join starts a server at a new address, on either side of a partition.
func (r *trial) join() {
	addr := string(rune('a' + len(r.servers)))
	if r.side != nil && r.rand.IntN(2) == 0 {
		r.side = append(slices.Clone(r.side), addr)
		r.partition(r.side...)
	}
	r.logf("%s joins; the partition is %v", addr, r.side)
	r.start(addr)
	r.addrs = append(r.addrs, addr)
}

// calm lets one server publish in the healthy ring, and crashes another, which has never published on that channel.
func (r *trial) calm() {
	if r.rand.IntN(2) == 0 {
		return
	}
	time.Sleep(75 * time.Second) // until the servers that are gone have been forgotten
	order, name := r.shuffled(), fmt.Sprint("calm", len(r.messages), ".")
	publisher, bystander := r.at(order[0]), r.at(order[1])
	publisher.publishAll(name, "0")
	if r.rand.IntN(2) == 0 {
		r.logf("publish on many channels on %s", publisher.addr)
		r.busy = append(r.busy, publisher)
		publisher.publishMany("early", manyChannels)
		began := time.Now()
		publisher.publishMany(fmt.Sprint("late", len(r.messages)), 10)
		// A few of the channels may have the number of a subscription, and then take a round trip of 2 ms.
		if took := time.Since(began); took > 10*time.Millisecond {
			r.t.Errorf("messages without subscribers waited %v for other servers", took)
		}
	}
	listeners := audience{r.t, []*client{r.at(order[2]).subscribe(channels.Topic{Name: name})}}
	publisher.publishAll(name, "1")
	r.logf("crash %s", bystander.addr)
	bystander.crash()
	time.Sleep(detection)
	listeners.areConnected("1")
	r.replace(bystander)
}

// rest may let all clients leave, after which the ring becomes silent.
func (r *trial) rest() {
	if r.rand.IntN(2) == 0 {
		return
	}
	r.logf("all clients leave")
	r.unsubscribeAll()
	r.isSilent()
}

func (r *trial) shuffled() []string {
	order := slices.Clone(r.addrs)
	r.rand.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	return order
}

func (r *trial) breakSomething() {
	order := r.shuffled()
	switch kind := r.rand.IntN(4); {
	case kind == 0:
		r.logf("pause %s", order[0])
		r.paused = order[0]
		r.at(r.paused).pause()
	case kind == 1:
		r.logf("cut the link %v", order[:2])
		r.cutLink(order[0], order[1])
	case kind == 2 && len(order) > 3:
		r.logf("partition %v", order[:2])
		r.side = order[:2]
		r.partition(r.side...)
	default:
		r.logf("isolate %s", order[0])
		r.isolated = order[0]
		r.partition(r.isolated)
	}
}

// end may crash or stop a server, and may start it again.
func (r *trial) end(victim *server) {
	switch kind := r.rand.IntN(4); {
	case kind == 0 || !victim.alive():
		return
	case kind == 1 && victim.addr != r.paused:
		r.logf("stop %s", victim.addr)
		victim.stop()
	default:
		r.logf("crash %s", victim.addr)
		victim.crash()
	}
	if r.rand.IntN(2) == 0 {
		r.logf("start %s", victim.addr)
		r.start(victim.addr)
		r.work(3, time.Second)
	}
}

// work subscribes and publishes, with random delays up to longest.
func (r *trial) work(steps int, longest time.Duration) {
	for range steps {
		if r.rand.IntN(2) == 0 {
			time.Sleep(time.Duration(r.rand.Int64N(int64(longest) + 1)))
		}
		s, name := r.at(pick(r, r.addrs...)), pick(r, "u", "v", "w")
		if s.addr == r.paused {
			continue
		}
		if r.rand.IntN(2) == 0 {
			topic := pick(r, channels.Topic{Name: name}, channels.Topic{Kind: channels.Pattern, Name: name + "*"}, channels.Topic{Kind: channels.Shard, Name: name})
			r.logf("subscribe to %v on %s", topic, s.addr)
			c := subscription{client: s.subscribe(topic)}
			if time.Since(r.began) > 14*time.Second {
				c.writtenOff = r.isolated
			}
			r.clients = append(r.clients, c)
			continue
		}
		m := channels.Message{Channel: []byte(name), Text: fmt.Append(nil, len(r.messages)), Shard: r.rand.IntN(3) == 0}
		r.logf("publish %s to %s on %s, shard=%t", m.Text, name, s.addr, m.Shard)
		s.bus.Publish([]*channels.Message{&m})
		r.messages = append(r.messages, acknowledged{Message: m, by: s, audience: len(r.clients), isolated: s.addr == r.isolated})
	}
}

func (r *trial) check() {
	for i, m := range r.messages {
		usedBefore := slices.ContainsFunc(r.messages[:i], func(old acknowledged) bool {
			return old.by == m.by && !old.isolated && old.Shard == m.Shard && string(old.Channel) == string(m.Channel)
		})
		for _, c := range r.clients[:m.audience] {
			matches := strings.HasPrefix(c.topic.Name, string(m.Channel)) && m.Shard == (c.topic.Kind == channels.Shard)
			if !matches || !c.server.alive() || !c.connected() || c.got(string(m.Text)) {
				continue
			}
			// The exception of rule 54: a server that ends while it is isolated looks like one that ended before.
			excepted := m.isolated && !m.by.alive() && (!usedBefore || c.writtenOff == m.by.addr)
			if !excepted {
				r.t.Fatalf("%v has missed message %s, and is still connected", c, m.Text)
			}
		}
	}
}
