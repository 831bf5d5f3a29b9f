package host

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/dnstest"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/rpc"
)

// pods is a ring of three servers that advertise names, and can restart with other IP addresses.
type pods struct {
	t       *testing.T
	dns     dnstest.Hosts
	cfgs    [3]Config
	servers [3]*process
	kill    [3]func()
}

func podName(i int) string { return fmt.Sprintf("pod%d.test", i) }
func podIP(n int) string   { return fmt.Sprintf("127.0.1.%d", n+1) }

func startPods(t *testing.T, encrypted bool) *pods {
	r := &pods{t: t}
	r.dns.Install(t)
	secret := ""
	if encrypted {
		secret = filepath.Join(t.TempDir(), "secret")
		write(t, secret, strings.Repeat("0123456789abcdef", 4))
	}
	for i := range r.cfgs {
		cfg := inMemory()
		cfg.Store, cfg.Data, cfg.Sync, cfg.SecretFile, cfg.Insecure = StorePebble, t.TempDir(), "never", secret, !encrypted
		cfg.Advertise, cfg.Bootstrap = podName(i)+":7400", len(r.cfgs)
		for j := range r.cfgs {
			cfg.Join = append(cfg.Join, podName(j)+":7400")
		}
		r.cfgs[i] = cfg
		r.start(i, i)
	}
	r.publish()
	r.awaitHealth()
	return r
}

// start starts pod i at IP address number ip, without changing DNS.
func (r *pods) start(i, ip int) {
	r.cfgs[i].Listen = podIP(ip) + ":7400"
	r.servers[i], r.kill[i] = startKillable(r.t, r.cfgs[i])
}

func startKillable(t *testing.T, cfg Config) (_ *process, kill func()) {
	p, err := startProcess(t.Context(), cfg, Options{TuneStore: smallStore}, false)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- p.run(context.Background(), context.Background(), p.joinAndServe) }()
	kill = sync.OnceFunc(func() {
		p.kill()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(kill)
	return p, kill
}

// publish makes DNS correct.
func (r *pods) publish() {
	for i, cfg := range r.cfgs {
		r.dns.Set(podName(i), strings.TrimSuffix(cfg.Listen, ":7400"))
	}
}

// writesThrough writes keys all over the ring through one server.
func writesThrough(ctx context.Context, p *process, level node.Level) error {
	for k := range 30 {
		if _, err := p.localClient.Do(ctx, node.Op{Kind: node.OpPut, Key: fmt.Append(nil, "key", k), Level: level}); err != nil {
			return fmt.Errorf("through %s: %w", p.Addr(), err)
		}
	}
	return nil
}

func (r *pods) gossipComplete() error {
	for _, p := range r.servers {
		if n := len(p.gossiper.alive()); n != len(r.servers) {
			return fmt.Errorf("the gossip of %s has %d members", p.Addr(), n)
		}
	}
	return nil
}

// awaitHealth waits until every server gossips with all others and writes to all replicas.
func (r *pods) awaitHealth() {
	r.t.Helper()
	eventually(r.t, func() error {
		time.Sleep(time.Second)
		err := r.gossipComplete()
		for _, p := range r.servers {
			err = errors.Join(err, writesThrough(r.t.Context(), p, node.LevelAll))
		}
		return err
	})
}

// Servers that restart with each other's IP addresses rejoin once DNS is correct, and a client reaches each again.
func TestSwappedAddresses(t *testing.T) {
	for i, test := range []struct {
		name      string
		ips       []int
		encrypted bool
	}{
		{"swap", []int{1, 0}, false},
		{"swap with TLS", []int{1, 0}, true},
		{"rotate", []int{1, 2, 0}, false},
		{"rotate with TLS", []int{1, 2, 0}, true},
		{"one is reused", []int{1, 3, 4}, true},
	} {
		memnet.Run(t, test.name, func(t *testing.T) {
			if i > 0 {
				testtier.FullOnly(t)
			}
			r := startPods(t, test.encrypted)
			cfg := rpc.DefaultClientConfig(r.cfgs[0].Join...)
			cfg.Access = r.servers[0].Here().Access
			c, err := rpc.NewClient(cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			walk := func() error {
				members, err := c.Ring(t.Context(), nil)
				for _, m := range members {
					err = errors.Join(err, m.Err)
				}
				return err
			}
			for i := range test.ips {
				r.kill[i]()
			}
			for i, ip := range test.ips {
				r.start(i, ip)
			}
			for range 15 {
				_ = walk() // it keeps the wrong connections in use
				time.Sleep(time.Second)
			}
			r.publish()
			eventually(t, walk)
			r.awaitHealth()
		})
	}
}

func TestRestartWithoutTimelyDNS(t *testing.T) {
	memnet.Run(t, "slow, at a new address", func(t *testing.T) {
		testtier.FullOnly(t)
		r := startPods(t, false)
		r.dns.Delay(2500 * time.Millisecond)
		r.kill[2]()
		r.dns.Install(t)
		if _, err := client(t, r.cfgs[0].Advertise).Hello(t.Context()); err != nil {
			t.Errorf("a new client: %v", err)
		}
		r.start(2, 3)
		r.publish()
		r.awaitHealth()
	})
	memnet.Run(t, "down", func(t *testing.T) {
		r := startPods(t, false)
		for i, p := range r.servers {
			p.member.joiner().Note()
			r.kill[i]()
		}
		r.dns.Delay(time.Hour)
		r.dns.Install(t)
		for i := range r.servers {
			r.start(i, i)
		}
		r.awaitHealth()
	})
}

// A server that has resolved its own name to its previous IP address becomes a steady member once DNS is correct.
func TestGossipLeavesItsOldAddress(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startPods(t, false)
		r.kill[2]()
		r.cfgs[2].GossipAdvertise = "stale.test:7401"
		r.dns.Set("stale.test", podIP(2))
		r.start(2, 3)
		r.publish()
		time.Sleep(20 * time.Second)
		r.dns.Set("stale.test", podIP(3))
		time.Sleep(30 * time.Second)
		r.dns.Set("stale.test", podIP(2)) // another cache still has the old answer
		for range 40 {
			if err := r.gossipComplete(); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
	})
}

// A ring fails over although another ring answers at the address of its dead server.
func TestAnotherRingAtAPeersAddress(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startPods(t, false)
		other := inMemory()
		other.Listen = r.cfgs[2].Listen
		r.kill[2]()
		startKillable(t, other)
		eventually(t, func() error {
			_, err := r.servers[0].peers.Neighbors(t.Context(), r.servers[2].core.Nodes()[0])
			if !errors.Is(err, node.ErrWrongCluster) || !kv.Dead(err) {
				return fmt.Errorf("got %v, want the other ring's refusal to count as a failure of the server", err)
			}
			return nil
		})
		eventually(t, func() error { return writesThrough(t.Context(), r.servers[0], node.LevelQuorum) })
		r.start(2, 3)
		r.publish()
		r.awaitHealth()
	})
}

// One client keeps working while every server of its ring is replaced twice.
func TestClientOutlivesTheRing(t *testing.T) {
	testtier.FullOnly(t)
	for _, name := range []string{"gossip", "fingers and TLS"} {
		memnet.Run(t, name, func(t *testing.T) {
			cfg := inMemory()
			cfg.Grace = 0
			if name != "gossip" {
				cfg.Gossip, cfg.SecretFile = Off, filepath.Join(t.TempDir(), "secret")
				write(t, cfg.SecretFile, strings.Repeat("0123456789abcdef", 4))
			}
			var kills []func()
			add := func() *process {
				p, kill := startKillable(t, cfg)
				kills, cfg.Join = append(kills, kill), []string{p.Addr()}
				time.Sleep(15 * time.Second)
				return p
			}
			first := add()
			settings := rpc.DefaultClientConfig(first.Addr())
			settings.Access = first.Here().Access
			c, err := rpc.NewClient(settings)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			if _, err := c.Put(t.Context(), []byte("key"), nil, node.LevelQuorum); err != nil {
				t.Fatal(err)
			}
			for range 3 {
				add()
			}
			for i := range 8 {
				kills[i]()
				add()
			}
			if got, err := c.Get(t.Context(), []byte("key"), node.LevelQuorum); err != nil || !got.Found {
				t.Errorf("got %+v, %v, want the key", got, err)
			}
		})
	}
}
