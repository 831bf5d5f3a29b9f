package host

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/ring"
)

func withRedis(cfg *Config) { cfg.Resp = address.ShiftPort(cfg.Listen, 3) }

func (p *examinedServer) redis(t *testing.T) *redisClient {
	t.Helper()
	awaitReply(t, p.cfg.Resp, "PONG", "PING")
	c, err := network.Dial(t.Context(), "tcp", p.cfg.Resp)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return newRedisClient(t, c)
}

// ownedKey returns a key that the server owns.
func (p *examinedServer) ownedKey() string {
	for i := 0; ; i++ {
		key := fmt.Sprint("key", i)
		if slices.ContainsFunc(p.core.OwnedArcs(), func(arc ring.Arc) bool { return arc.Contains(ring.BySlot.Of([]byte(key))) }) {
			return key
		}
	}
}

// stores reports whether the server's own store has a value.
func (p *examinedServer) stores(key, value string) bool {
	r, _, err := p.data.Records.GetAt(ring.BySlot.Of([]byte(key)), []byte(key))
	return err == nil && string(r.Value) == value
}

// wantWait checks the reply to WAIT. A reply below the requested number must take the whole timeout.
func wantWait(t *testing.T, c *redisClient, replicas int, timeout time.Duration, want int) {
	t.Helper()
	began := time.Now()
	got := c.do("WAIT", replicas, timeout.Milliseconds())
	if took := time.Since(began); got != fmt.Sprint(":", want) || (took == timeout) != (want < replicas) {
		t.Fatalf("WAIT %d with a timeout of %v: got %s after %v, want %d", replicas, timeout, got, took, want)
	}
}

func TestWaitNoticesNewReplicas(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := &examinedRing{t: t}
		w.grow(1, withRedis)
		c := w.servers[0].redis(t)
		for i := range 30 { // more slots than a connection remembers
			c.do("SET", i, "v")
		}
		wantWait(t, c, 1, time.Second, 0)
		if _, err := c.c.Write(appendCommand(nil, "WAIT", 2, 0)); err != nil {
			t.Fatal(err)
		}
		w.grow(2, withRedis)
		if got := c.reply(); got != ":2" {
			t.Fatalf("got %s, want :2", got)
		}
		for i := range 30 * len(w.servers) {
			if p := w.servers[i/30]; !p.stores(fmt.Sprint(i%30), "v") {
				t.Errorf("%s lacks key %d", p.cfg.Listen, i%30)
			}
		}
		wantWait(t, c, 3, time.Second, 2)
		wantWait(t, w.servers[1].redis(t), 2, time.Minute, 2) // without a write
	})
}

func TestWaitForReplicaOutsideQuorum(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, withRedis)
		key, c, last := w.servers[0].ownedKey(), w.servers[1].redis(t), w.servers[2]
		check := func(value string, tooShort time.Duration, heal func()) {
			t.Helper()
			c.do("SET", key, value)
			wantWait(t, c, 1, time.Minute, 1)
			wantWait(t, c, 2, tooShort, 1)
			heal()
			wantWait(t, c, 2, time.Minute, 2)
			if !last.stores(key, value) {
				t.Errorf("WAIT has counted a replica that lacks %q", value)
			}
		}
		const delay = 20 * time.Millisecond
		last.delay.Store(int64(delay))
		check("in flight", delay/2, func() {})
		last.delay.Store(0)
		last.cut.Store(true)
		check("missed", 5*time.Second, func() { last.cut.Store(false) })
	})
}

// A server that is down lowers the reply only for the keys that it replicates.
func TestWaitIgnoresOtherKeyRanges(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 4, withRedis)
		key, c := w.servers[0].ownedKey(), w.servers[0].redis(t)
		c.do("SET", key, "old")
		wantWait(t, c, 2, time.Minute, 2)
		down := w.servers[slices.IndexFunc(w.servers, func(p *examinedServer) bool { return !p.stores(key, "old") })]
		replicated := down.ownedKey()
		down.crash()
		c.do("SET", key, "new")
		wantWait(t, c, 2, time.Minute, 2)
		c.do("SET", replicated, "new")
		c.do("SET", key, "newer")
		wantWait(t, c, 2, time.Second, 1)
	})
}

// With a write quorum of one, a failover can lose a write. The next owner's replicas are nevertheless in sync.
func TestWaitAfterLostWrite(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := &examinedRing{t: t}
		w.grow(3, func(cfg *Config) { withRedis(cfg); cfg.WriteQuorum = 1 })
		time.Sleep(10 * time.Second) // until the key ranges have their final owners
		key, c := w.servers[0].ownedKey(), w.servers[1].redis(t)
		c.do("SET", key, "replicated")
		wantWait(t, c, 2, time.Minute, 2)
		c.do("SETRANGE", key, 0, "R") // a program
		wantWait(t, c, 2, time.Minute, 2)
		c.do("SET", key, "possibly lost")
		w.servers[0].crash()
		time.Sleep(10 * time.Second)
		if got := c.do("WAIT", 1, 5000); got != ":0" {
			t.Errorf("got %s, want :0", got)
		}
	})
}

// With a write quorum of one, an owner that is cut off still acknowledges writes after its successor's election.
func TestWaitAfterWriteAtDeposedOwner(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := &examinedRing{t: t}
		w.grow(3, func(cfg *Config) { withRedis(cfg); cfg.WriteQuorum = 1 })
		time.Sleep(10 * time.Second) // until the key ranges have their final owners
		deposed := w.servers[0]
		key, c, other := deposed.ownedKey(), deposed.redis(t), w.servers[1].redis(t)
		other.do("SET", key, "old")
		time.Sleep(time.Second)
		deposed.cut.Store(true)
		time.Sleep(2 * time.Second)
		other.do("GET", key)
		time.Sleep(50 * time.Millisecond)
		if got := c.do("SET", key, "new"); !strings.HasSuffix(got, "OK") {
			t.Fatalf("the deposed owner has replied %s", got)
		}
		// Whether WAIT reaches the successor before the deposed owner returns is a race, so first ask the successor directly.
		place := ring.BySlot.Of([]byte(key))
		written, _, _ := deposed.data.Records.GetAt(place, []byte(key))
		for _, p := range w.servers[1:] {
			if slices.ContainsFunc(p.core.OwnedArcs(), func(arc ring.Arc) bool { return arc.Contains(place) }) {
				p.wantNoCount(t, key, written.Version.Origin)
			}
		}
		deposed.cut.Store(false)
		time.Sleep(5 * time.Millisecond)
		got := c.do("WAIT", 2, 20000)
		if got != ":0" && !w.servers[1].stores(key, "new") && !w.servers[2].stores(key, "new") {
			t.Errorf("got %s, although no other server has the value", got)
		}
	})
}

// The servers that a forced election has given up may acknowledge writes at any later time. The new owner therefore
// counts replicas only for its own writes.
func TestWaitAfterForcedElection(t *testing.T) {
	t.Run("forget-dead", func(t *testing.T) { testWaitAfterForcedElection(t, 3*time.Second) })
	t.Run("recover", func(t *testing.T) { testWaitAfterForcedElection(t, 0) })
}

func testWaitAfterForcedElection(t *testing.T, forgetDead time.Duration) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, func(cfg *Config) { withRedis(cfg); cfg.ForgetDead = forgetDead })
		owner := w.servers[0]
		key := w.servers[1].ownedKey()
		w.servers[1].crash()
		w.servers[2].crash()
		time.Sleep(20 * time.Second)
		if forgetDead == 0 {
			if err := owner.core.Recover(t.Context(), ring.FullArc()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
		}
		c := owner.redis(t)
		c.do("SETRANGE", key, 0, "v")
		wantWait(t, c, 1, time.Second, 0) // it takes the whole timeout only if the owner counts
		owner.wantNoCount(t, key, 1)
	})
}

// wantNoCount checks that the server counts no replicas for a write that another server has just acknowledged.
func (p *examinedServer) wantNoCount(t *testing.T, key string, origin uint64) {
	t.Helper()
	place := ring.BySlot.Of([]byte(key))
	arcs := []ring.Arc{{After: place.Prev(), Through: place}}
	_, n, err := p.core.Internal(contract.InModule{}).Census().CountReplicas(t.Context(), arcs, census.ReplicaQuery{Origin: origin})
	if !errors.Is(err, census.ErrUncounted) {
		t.Errorf("got %+v, %v; want %v", n, err, census.ErrUncounted)
	}
}

// An owner that has been cut off may have a successor, whose writes it does not know.
func TestIsolatedOwnerCountsNoReplicas(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := startExaminedRing(t, 3, withRedis)
		owner := w.servers[0].core
		count := func() (census.ReplicaCount, error) {
			_, n, err := owner.Internal(contract.InModule{}).Census().CountReplicas(t.Context(), owner.OwnedArcs()[:1], census.ReplicaQuery{})
			return n, err
		}
		if n, err := count(); err != nil || n.Replicas != 2 {
			t.Fatalf("got %+v, %v; want 2 replicas", n, err)
		}
		w.servers[1].cut.Store(true)
		w.servers[2].cut.Store(true)
		if n, err := count(); err == nil {
			t.Errorf("got %+v, want an error", n)
		}
	})
}
