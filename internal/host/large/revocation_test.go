package large

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// multiHopConfig makes even a small ring need several hops to reach the list's owner.
func multiHopConfig() host.Config {
	cfg := host.DefaultConfig()
	cfg.VNodes, cfg.Successors, cfg.Gossip = 1, 3, host.Off
	return cfg
}

// A revocation takes effect on all servers within 10 seconds, although most get the list from another server. That also
// holds while one of those hangs.
func TestRevocationReachesAllServers(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		c := found(t, 24, multiHopConfig)
		idle := c.measure(20*time.Second, nil, func() {})
		if idle.methods["RevocationService/Revocations"] < float64(len(c.servers))/2 {
			t.Errorf("the servers read the list themselves: %v", idle)
		}
		for round := range testtier.Pick(2, len(c.servers)) {
			hung := len(c.servers) - 1 - round
			c.revoke(fmt.Sprint("client", round), (hung+1)%len(c.servers), hung)
			time.Sleep(3300 * time.Millisecond) // the next revocation falls into another phase of the polls
		}
	})
}

// On long links, a server whose next hop hangs needs seconds to find the list's owner and to connect to it.
func TestRevocationOverLongLinks(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		c := found(t, 16, multiHopConfig)
		for _, s := range c.servers {
			s.host.SetDownlink(memnet.Link{Delay: 125 * time.Millisecond})
		}
		time.Sleep(3 * time.Minute) // the servers measure the new round trips, and close unused connections
		for hung := range 3 {
			c.revoke(fmt.Sprint("client", hung), (hung+1)%len(c.servers), hung)
			time.Sleep(80 * time.Second)
		}
	})
}

// Under severe overload, next hops respond late. Once the copies have become overdue, the servers must not keep reading
// the list from its replicas. Revocations are in time again as soon as the responses are.
func TestRevocationUnderOverload(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		c := found(t, 16, multiHopConfig)
		setDelay := func(d time.Duration) {
			for _, s := range c.servers {
				s.host.SetDownlink(memnet.Link{Delay: d})
			}
		}
		defer c.warnOfLateness()()
		time.Sleep(10 * time.Second)
		setDelay(time.Second) // in two steps, so that the warnings do not lapse
		time.Sleep(4 * time.Second)
		setDelay(2 * time.Second)
		time.Sleep(30 * time.Second)
		setDelay(250 * time.Millisecond)
		time.Sleep(2 * time.Minute) // the elections that the delay has caused end
		late := c.measure(30*time.Second, nil, func() {})
		t.Log(late)
		// If every server read the list, each would do so at least every 5 seconds.
		atMost(t, "reads of the list", late.methods["KVService/batched"], float64(len(c.servers))*late.seconds/5)
		setDelay(delay)
		time.Sleep(20 * time.Second)
		c.revoke("client", 0, -1)
	})
}

// warnOfLateness makes four servers tell all other servers that they run very late, until stop is called.
func (c *cluster) warnOfLateness() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	warning := metadata.AppendToOutgoingContext(ctx, "chord-late", lateness.MaxGrace.String())
	var warners sync.WaitGroup
	for _, late := range c.servers[:4] { // each of these must hear three others too
		for _, s := range c.servers {
			if s == late {
				continue
			}
			warners.Go(func() {
				for range pace.Every(ctx, 2*time.Second) { // the next round replaces a call that fails
					warners.Go(func() { _, _ = s.joined().Peers().Hello(ctx, late.cfg.Listen) }) // it only hears peers that it calls
					warners.Go(func() { _, _ = late.joined().Peers().Hello(warning, s.cfg.Listen) })
				}
			})
		}
	}
	return func() { cancel(); warners.Wait() }
}

// revoke connects a client to each server, revokes its token at one server, and then cuts off another, unless hung is -1.
func (c *cluster) revoke(name string, at, hung int) {
	token := c.token(access.Grant{Role: access.Client, Name: name, All: access.ReadAll})
	var clients []*redisConn
	for i := range c.servers {
		if i != hung {
			r := c.redis(i)
			defer r.Close()
			r.do("AUTH " + token.Text())
			clients = append(clients, r)
		}
	}
	conn, err := rpc.NewConn(c.servers[at].cfg.Listen, rpc.WithPass(c.operator.Pass())...)
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	began := time.Now()
	request := &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: "client:" + name}}
	if _, err := chordv1.NewAccessServiceClient(conn).Revoke(c.t.Context(), request); err != nil {
		c.t.Fatal(err)
	}
	if hung >= 0 {
		c.servers[hung].host.SetUplink(memnet.Link{Down: true})
		defer c.servers[hung].host.SetUplink(memnet.Link{})
	}
	var waiting sync.WaitGroup
	for _, r := range clients {
		waiting.Go(func() {
			_ = r.SetReadDeadline(began.Add(time.Minute)) // never fails
			_, _ = r.replies.ReadString(0)                // until the server closes the connection
			if took := time.Since(began); took > 10*time.Second {
				c.t.Errorf("%s has disconnected %s after %v", r.RemoteAddr(), name, took)
			}
		})
	}
	waiting.Wait()
}
