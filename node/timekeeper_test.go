package node_test

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// keepTime gives a server a Timekeeper. The server compares its clock with the other servers' clocks every second, and
// as soon as its clock has jumped.
func (c *cluster) keepTime(p *process) node.Runtime {
	var asked atomic.Bool
	compare := func() {
		asked.Store(false)
		c.compareClocks(p)
	}
	p.time = node.NewTimekeeper(p.clock, c.cfg.MaxClockAhead, func() {
		if asked.CompareAndSwap(false, true) {
			p.rt.AfterFunc(delay, compare)
		}
	})
	var again func()
	again = func() {
		compare()
		p.rt.AfterFunc(time.Second, again)
	}
	p.rt.AfterFunc(0, again)
	return p.time
}

// compareClocks compares a server's clock with the clocks of all other servers.
func (c *cluster) compareClocks(p *process) {
	if c.cfg.PeerToPeer {
		c.settleClock(p)
		return
	}
	var others []time.Duration
	for _, o := range c.all() {
		if o != p {
			others = append(others, o.clock.Now().Round(0).Sub(p.time.Now()))
		}
	}
	p.time.Compare(others)
}

// life is a key with a TTL, and what the test knows about it.
type life struct {
	key  string
	ends time.Time
	gone bool // a read has reported the key as expired
}

// alive reads keys at level quorum, through different servers. Each key must exist until its expiry time, and must
// never reappear afterward.
func (c *cluster) alive(when string, keys []*life) {
	c.t.Helper()
	procs := c.all()
	for i, k := range keys {
		r := c.insist(when, procs[i%len(procs)], get(k.key, node.LevelQuorum))
		left := time.Until(k.ends)
		if r.Found && (k.gone || left < -c.cfg.MaxClockAhead) || !r.Found && left > c.cfg.MaxClockAhead {
			c.t.Errorf("%s: %q, which expires in %v, is there: %v; it was gone before: %v", when, k.key, left, r.Found, k.gone)
		}
		k.gone = k.gone || !r.Found
	}
}

// insist retries an operation while its key's owner is changing. It fails the test if the operation is rejected because
// of a wrong clock.
func (c *cluster) insist(when string, p *process, op node.Op) node.Result {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(40 * time.Millisecond) {
		r, err := p.Do(c.t.Context(), op)
		if err == nil {
			return r
		}
		if errors.Is(err, node.ErrClockSkew) || time.Since(began) > 30*time.Second {
			c.t.Fatalf("%s: %v %q by %s: %v", when, op.Kind, op.Key, p.addr, err)
		}
	}
}

// write puts keys with and without a TTL, through different servers.
func (c *cluster) write(when string, ttl time.Duration) (keys []*life) {
	c.t.Helper()
	procs := c.all()
	for i := range testtier.Pick(4, 12) {
		key := fmt.Sprint(when, " ", ttl, " ", i)
		c.insist(when, procs[i%len(procs)], expiring(key, "value", ttl))
		keys = append(keys, &life{key: key, ends: time.Now().Add(ttl)})
		c.insist(when, procs[i%len(procs)], put(fmt.Sprint("stays ", i), when, node.Always))
	}
	return keys
}

// One of three clocks is wrong by an hour, is corrected in steps, and is wrong again when its server restarts. No key
// expires early or reappears, and no write is rejected.
func TestOneWrongClock(t *testing.T) {
	vnodes := testtier.Pick(2, 4)
	for _, off := range testtier.Pick([]time.Duration{time.Hour}, []time.Duration{time.Hour, -time.Hour}) {
		t.Run(fmt.Sprint(off), func(t *testing.T) {
			inCluster(t, 141, node.DefaultConfig(), func(c *cluster) {
				c.timed = true
				procs := c.bootstrap(3, vnodes)
				c.converge(time.Minute)
				keys := c.write("before", 30*time.Minute)
				check := func(when string) {
					c.alive(when, keys)
					keys = append(keys, c.write(when, 10*time.Second)...)
					keys = append(keys, c.write(when, 20*time.Minute)...)
					for range 12 {
						c.alive(when, keys)
						time.Sleep(time.Second)
					}
				}
				wrong := procs[1]
				for _, ahead := range testtier.Pick([]time.Duration{off, off / 10000, 0}, []time.Duration{off, off / 2, off / 100, off / 10000, 0}) {
					wrong.ahead.Store(int64(ahead))
					check(fmt.Sprint(ahead, " ahead"))
				}
				wrong.ahead.Store(int64(off))
				check("wrong again")
				c.kill(wrong)
				c.converge(time.Minute)
				wrong = c.restart(wrong.id, wrong.addr, wrong.store)
				wrong.ahead.Store(int64(off))
				c.compareClocks(wrong) // as a starting server does
				if err := wrong.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
					t.Fatal(err)
				}
				check("after a restart")
				newcomer := c.join(procs[2], vnodes)
				c.converge(10 * time.Minute)
				c.kill(procs[0]) // its keys get new owners
				check("with another owner")
				wrong.ahead.Store(0)
				check("with a clock that was set right")
				newcomer.ahead.Store(int64(off))
				check("with another wrong clock")
				newcomer.ahead.Store(0)
				check("right again")
				time.Sleep(30 * time.Minute)
				c.alive("in the end", keys)
				c.write("in the end", time.Minute)
			})
		})
	}
}

// The Timekeeper adopts the time on which a majority of the clocks agree. Without a majority, the time does not change,
// and it counts as unknown unless another clock has confirmed it earlier.
func TestTimekeeper(t *testing.T) {
	const (
		most = 500 * time.Millisecond
		off  = time.Hour
	)
	for _, test := range []struct {
		name    string
		others  []time.Duration // how far the other clocks are ahead of this machine
		want    time.Duration   // how far the agreed time is ahead of this machine
		unknown bool            // the time is unknown, unless it was known before
	}{
		{"alone", nil, 0, false},
		{"one that agrees", []time.Duration{499 * time.Millisecond}, 0, false},
		{"one that does not", []time.Duration{501 * time.Millisecond}, 0, true},
		{"one of two is off", []time.Duration{0, off}, 0, false},
		{"both of two are off", []time.Duration{-off, off}, 0, true},
		{"this one is off", []time.Duration{-off, -off + 100*time.Millisecond, -off + 200*time.Millisecond}, -off + 100*time.Millisecond, false},
		{"half of four, itself included", []time.Duration{0, off, off}, 0, true},
		{"three of five", []time.Duration{0, 10 * time.Millisecond, -off, off}, 0, false},
	} {
		for _, known := range []bool{false, true} {
			raced.Bubble(t, func(t *testing.T) {
				var ahead atomic.Int64
				doubts := 0
				machine := newWallClock(node.NewLive(), &ahead, 1, 1)
				k := node.NewTimekeeper(machine, most, func() { doubts++ })
				if k.Err() != nil || k.Off() != 0 {
					t.Error("a clock that was never compared is not trusted: nobody could found a ring")
				}
				if known {
					k.Compare([]time.Duration{0})
				}
				time.Sleep(time.Minute)
				k.Compare(test.others)
				if err := k.Err(); (err != nil) != (test.unknown && !known) {
					t.Errorf("%s, known before: %v: got %v", test.name, known, err)
				}
				want := func(jump time.Duration) {
					t.Helper()
					if got := time.Until(k.Now().Round(0)); got != test.want || k.Off() != jump-test.want {
						t.Errorf("%s: after a jump by %v the time is %v ahead, and the clock %v ahead of that, want %v", test.name, jump, got, k.Off(), test.want)
					}
				}
				if want(0); doubts > 0 {
					t.Errorf("%s: another comparison is asked for without need", test.name)
				}
				for _, jump := range []time.Duration{off / 2, -off / 2, 300 * time.Millisecond} {
					ahead.Store(int64(jump))
					if want(jump); doubts == 0 {
						t.Errorf("%s: no comparison is asked for after a jump by %v", test.name, jump)
					}
					doubts = 0
				}
			})
		}
	}
}
