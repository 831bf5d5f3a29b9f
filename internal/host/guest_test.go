package host

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

// natRing is an encrypted ring, some of whose machines are behind routers that admit no connection.
type natRing struct {
	t      *testing.T
	secret string // the path of the file
	keys   *access.Keys

	mu    sync.Mutex
	homes map[string]string // the router of each hidden address
}

func newNATRing(t *testing.T) *natRing {
	w := &natRing{t: t, secret: filepath.Join(t.TempDir(), "secret"), homes: map[string]string{}}
	if err := os.WriteFile(w.secret, []byte(strings.Repeat("5a", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	secrets, err := access.ReadSecrets(w.secret)
	if err != nil {
		t.Fatal(err)
	}
	w.keys = access.NewKeys(secrets)
	stack := network.Current()
	dial, lookup := stack.Dial, stack.Lookup
	stack.Dial = func(ctx context.Context, kind, to string) (net.Conn, error) {
		if home := w.homeOf(to); home != "" && home != w.homeOf(network.Caller(ctx)) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return dial(ctx, kind, to)
	}
	stack.Lookup = func(ctx context.Context, host string) ([]net.IPAddr, error) {
		if strings.HasSuffix(host, ".invalid") {
			t.Errorf("the name %s has reached DNS", host)
		}
		return lookup(ctx, host)
	}
	t.Cleanup(network.Replace(stack))
	return w
}

func (w *natRing) homeOf(addr string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.homes[addr]
}

// hide puts a machine behind a router. An empty home makes it reachable.
func (w *natRing) hide(r *natPeer, home string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.homes[r.cfg.Listen] = home
}

// natPeer is a peer of a natRing.
type natPeer struct {
	*laptop
	here *rpc.Here // of the latest start that has joined the ring; guarded by mu
	done chan error

	lastChance context.Context // see Options
	id         ring.ServerID   // likewise
}

// add prepares a peer. An empty home makes it reachable.
func (w *natRing) add(ip, home string, join ...*natPeer) *natPeer {
	r := &natPeer{laptop: newLaptop(w.t, ip)}
	r.cfg.Insecure, r.cfg.SecretFile = false, w.secret
	for _, seed := range join {
		r.cfg.Join = append(r.cfg.Join, seed.cfg.Listen)
	}
	w.hide(r, home)
	return r
}

func (r *natPeer) launch() *natPeer {
	r.mu.Lock()
	r.here = nil
	r.mu.Unlock()
	o := Options{
		Log: zerolog.New(r.laptop).With().Timestamp().Logger().Level(zerolog.InfoLevel), Machine: r.laptop, TuneStore: smallStore,
		LastChance: r.lastChance, id: r.id,
		AsPeer: func(c Config, _ *node.PeerSettings) Config {
			c.PeerToPeer = true
			return c
		},
		Ready: func(here *rpc.Here) {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.here = here
		},
	}
	r.follow(&o)
	ctx, cancel := context.WithCancel(context.Background())
	done, cfg := make(chan error, 1), r.cfg
	go func() {
		done <- Run(ctx, context.Background(), cfg, o)
		close(done)
	}()
	r.done, r.stop = done, func() {
		cancel()
		if err := <-done; err != nil {
			r.t.Error(err)
		}
	}
	r.t.Cleanup(r.stop)
	return r
}

func (r *natPeer) joined() *rpc.Here {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.here
}

// await waits until the peer has joined, as a guest or not.
func (r *natPeer) await(guest bool) *natPeer {
	r.t.Helper()
	eventually(r.t, func() error {
		if here := r.joined(); here == nil || network.IsGuest(here.Addr) != guest {
			return fmt.Errorf("%s has not joined with guest=%v:\n%s", r.cfg.Listen, guest, r.log())
		}
		return nil
	})
	return r
}

func (r *natPeer) do(op node.Op) (node.Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return r.joined().Do(ctx, op)
}

var natRingKeys = []string{"a", "b", "c", "d", "e", "f", "g", "h"}

// share writes some keys on one peer, and reads them on the others.
func share(value string, writer *natPeer, readers ...*natPeer) {
	writer.t.Helper()
	for _, key := range natRingKeys {
		eventually(writer.t, func() error {
			_, err := writer.do(node.Op{Kind: node.OpPut, Key: []byte(key), Value: []byte(value)})
			return err
		})
	}
	for _, r := range readers {
		r.wantAll(value)
	}
}

func (r *natPeer) wantAll(value string) {
	r.t.Helper()
	for _, key := range natRingKeys {
		eventually(r.t, func() error {
			if got, err := r.do(node.Op{Kind: node.OpGet, Key: []byte(key)}); err != nil || string(got.Value) != value {
				return fmt.Errorf("%s reads %s=%q, %v; want %q\n%s", r.cfg.Listen, key, got.Value, err, value, r.log())
			}
			return nil
		})
	}
}

func (w *natRing) pass(role access.Role, name string) *access.Pass {
	grant := access.Grant{Role: role, Name: name}
	if role == access.Client {
		grant.All = access.ReadAll
	}
	token, err := w.keys.NewToken(grant, time.Now(), time.Hour)
	if err != nil {
		w.t.Fatal(err)
	}
	return token.Pass()
}

// operator returns a client outside all homes.
func (w *natRing) operator(entry *natPeer) *rpc.Client {
	cfg := rpc.DefaultClientConfig(entry.cfg.Listen)
	cfg.Access = w.pass(access.Operator, "op")
	c, err := rpc.NewClient(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { c.Close() })
	return c
}

func (w *natRing) conn(addr string, pass *access.Pass, more ...grpc.DialOption) *grpc.ClientConn {
	conn, err := rpc.NewConn(addr, append(rpc.WithPass(pass), more...)...)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { conn.Close() })
	return conn
}

// awaitFinding waits until doctor reports a finding whose text has all the given parts.
func (w *natRing) awaitFinding(entry *natPeer, id string, parts ...string) {
	w.t.Helper()
	c := w.operator(entry)
	eventually(w.t, func() error {
		view, err := dash.Collect(w.t.Context(), []string{entry.cfg.Listen}, c)
		report := doctor.Examine(view)
		found := slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool {
			return f.ID == id && !slices.ContainsFunc(parts, func(part string) bool { return !strings.Contains(f.What+f.Why, part) })
		})
		if !found {
			time.Sleep(time.Second)
			return fmt.Errorf("doctor reports %+v, %v; want %s with %q", report.Findings, err, id, parts)
		}
		return nil
	})
}

// relayAndGuests starts a reachable peer and two guests in separate homes, which share the value "1".
func (w *natRing) relayAndGuests() (relay, a, b *natPeer) {
	relay = w.add("127.0.0.2", "").launch().await(false)
	a, b = w.add("127.0.0.3", "a", relay), w.add("127.0.0.4", "b", relay)
	a.cfg.PeerToPeer = false // which it adopts
	a.launch()
	b.launch()
	share("1", a.await(true), b.await(true), relay)
	a.cfg.PeerToPeer = true // as chordd would at the next start
	eventually(w.t, func() error {
		if r, err := a.do(node.Op{Kind: node.OpPut, Key: []byte("all"), Level: node.LevelAll}); err != nil || r.Acks != 3 {
			return fmt.Errorf("%d replicas acknowledge a write, want 3: %v", r.Acks, err)
		}
		return nil
	})
	return relay, a, b
}

func TestPeersBehindNAT(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		name := a.joined().Addr
		if log := relay.log(); strings.Contains(log, a.cfg.Listen) {
			t.Errorf("the ring has learned a private address:\n%s", log)
		}
		w.awaitFinding(relay, "sole-relay", relay.cfg.Listen, name, b.joined().Addr)

		// A client reaches a guest, until its token is revoked.
		pass := w.pass(access.Client, "web")
		toGuest := chordv1.NewRingServiceClient(w.conn(name, pass, rpc.WithRelays(pass, relay.cfg.Listen)))
		if hello, err := toGuest.Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1}); err != nil || hello.GetSelf().GetAddr() != name {
			t.Errorf("a client's call to %s: %v, %v", name, hello.GetSelf(), err)
		}
		relayFor := chordv1.NewRelayServiceClient(w.conn(relay.cfg.Listen, pass))
		open := func(to string) (chordv1.RelayService_DialClient, error) {
			stream, err := relayFor.Dial(t.Context())
			if err != nil {
				return nil, err
			}
			_ = stream.Send(&chordv1.RelayData{Guest: to})
			_, err = stream.Recv()
			return stream, err
		}
		for _, to := range []string{relay.cfg.Listen, a.cfg.Listen, network.GuestAddr([16]byte{1})} {
			if _, err := open(to); err == nil {
				t.Errorf("the relay connects a client to %s", to)
			}
		}
		if _, err := relayFor.Offer(t.Context(), new(chordv1.OfferRequest)); !errors.Is(rpc.Answered("", err), access.ErrDenied) {
			t.Errorf("a client asks to become a guest: %v", err)
		}
		stream, err := open(name)
		if err != nil {
			t.Fatal(err)
		}
		operator, began := w.conn(relay.cfg.Listen, w.pass(access.Operator, "op")), time.Now()
		if _, err := chordv1.NewAccessServiceClient(operator).Revoke(t.Context(), &chordv1.RevokeRequest{Revocation: &chordv1.Revocation{Name: "client:web"}}); err != nil {
			t.Fatal(err)
		}
		if _, err := stream.Recv(); err == nil || time.Since(began) > 5*time.Second { // the guest would end it after 10 s
			t.Errorf("%v after the revocation, the client's connection yields %v", time.Since(began), err)
		}

		older := w.conn(relay.cfg.Listen, relay.joined().Access, grpc.WithUserAgent("chord-process"))
		if _, err := chordv1.NewRingServiceClient(older).Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1}); !strings.Contains(fmt.Sprint(err), "peers behind NAT") {
			t.Errorf("an older server's handshake: %v, want a refusal", err)
		}

		// The only relay keeps its data, and the ring continues when it is back.
		if _, err := chordv1.NewAdminServiceClient(operator).Leave(t.Context(), new(chordv1.LeaveRequest)); !strings.Contains(fmt.Sprint(err), "only relay") {
			t.Errorf("the only relay is told to leave: %v, want a refusal", err)
		}
		relay.stop()
		if log := relay.log(); !strings.Contains(log, "only relay of 2 others") || strings.Contains(log, "left the ring") {
			t.Errorf("the only relay must warn, and keep its data:\n%s", log)
		}
		relay.launch().await(false)
		b.wantAll("1")
		share("2", b, a, relay)
	})
}

func unplug(h memnet.Host, down bool) {
	h.SetUplink(memnet.Link{Down: down})
	h.SetDownlink(memnet.Link{Down: down})
}

func TestGuestsAndRelaysComeAndGo(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "a reachable peer joins, and replaces a relay that falls silent", func(t *testing.T) {
		w := newNATRing(t)
		first, a, b := w.relayAndGuests()
		second := w.add("127.0.0.5", "", first).launch().await(false)
		w.awaitFinding(second, "relayed", a.joined().Addr, "through "+first.cfg.Listen+" and "+second.cfg.Listen)
		time.Sleep(10 * time.Second) // until it is a replica
		unplug(memnet.Server(0), true)
		began := time.Now()
		share("2", a, b, second)
		if took := time.Since(began); took > 10*time.Second { // the default of --forget-dead
			t.Errorf("the failover took %v", took)
		}
		unplug(memnet.Server(0), false)
		first.wantAll("2")
	})
	memnet.Run(t, "a guest sleeps, restarts and crashes", func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		name := a.joined().Addr
		unplug(memnet.Server(1), true)
		share("2", b, relay)
		time.Sleep(2 * time.Minute)
		unplug(memnet.Server(1), false)
		a.wantAll("2")
		for i, end := range []func(){func() { a.stop() }, a.crash} {
			end()
			share(fmt.Sprint(3+i), b, relay)
			a.launch().await(true).wantAll(fmt.Sprint(3 + i))
		}
		if got := a.joined().Addr; got != name {
			t.Errorf("the guest's address has changed from %s to %s", name, got)
		}
	})
	memnet.Run(t, "the whole ring restarts", func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		for _, r := range []*natPeer{relay, a, b} {
			r.crash()
		}
		a.launch()
		b.launch()
		w.hide(a, "") // for doctor on its machine, now that nobody can see this
		w.awaitFinding(a, "no-relay", relay.cfg.Listen)
		w.hide(a, "a")
		relay.launch().await(false)
		a.await(true).wantAll("1")
		b.await(true).wantAll("1")
	})
	// Without a notice, a peer that reaches nobody never gives up on the other replica.
	for name, guestStops := range map[string]bool{"a guest's exit is announced": true, "a relay's exit is announced": false} {
		memnet.Run(t, name, func(t *testing.T) {
			w := newNATRing(t)
			stays := w.add("127.0.0.2", "")
			stops := w.add("127.0.0.3", "a", stays)
			stays.cfg.LeaveOnStop, stops.cfg.LeaveOnStop = false, false
			share("1", stays.launch().await(false), stops.launch().await(true))
			time.Sleep(20 * time.Second) // until both are replicas
			if !guestStops {
				stays, stops = stops, stays
			}
			stops.stop()
			stays.wantAll("1")
			if !strings.Contains(stays.log(), "forced election") {
				t.Errorf("the test needs a forced election:\n%s", stays.log())
			}
		})
	}
	memnet.Run(t, "a copy of a guest stays out", func(t *testing.T) {
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		a.stop()
		twin := w.add("127.0.0.9", "twin", relay)
		if err := os.CopyFS(twin.cfg.Data, os.DirFS(a.cfg.Data)); err != nil {
			t.Fatal(err)
		}
		a.launch().await(true)
		if err := <-twin.launch().done; !errors.Is(err, node.ErrTaken) || twin.joined() != nil || isDeleted(filepath.Join(twin.cfg.Data, duplicateName)) {
			t.Errorf("the copy ends with %v; want it marked before it has joined", err)
		}
		share("2", a, b)
	})
}

func TestRoleFollowsTheNetwork(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "two peers in one home", func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("203.0.113.1", "").launch().await(false)
		a := w.add("192.168.1.10", "home", relay).launch().await(true)
		b := w.add("192.168.1.11", "home", relay).launch().await(true)
		share("1", a, b)
		time.Sleep(10 * time.Second)
		b.stop()
		b.launch().await(true)
		time.Sleep(20 * time.Second)
		b.await(true)

		// A former guest that has become reachable relays for the other.
		b.stop()
		w.hide(b, "")
		b.launch().await(false)
		w.awaitFinding(relay, "relayed", b.cfg.Listen)

		// It needs a relay again after a move.
		w.mu.Lock()
		w.homes["10.1.1.1:7400"] = "cafe"
		w.mu.Unlock()
		b.connect("10.1.1.1")
		share("2", b.await(true), a, relay)
	})
	memnet.Run(t, "a peer in the relay's home", func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("203.0.113.1", "").launch().await(false)
		beside := w.add("192.168.1.10", "", relay).launch().await(false)
		stack := network.Current()
		dial := stack.Dial
		stack.Dial = func(ctx context.Context, kind, to string) (net.Conn, error) {
			if to == beside.cfg.Listen && network.Caller(ctx) != relay.cfg.Listen {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			return dial(ctx, kind, to)
		}
		t.Cleanup(network.Replace(stack))
		away := w.add("192.168.2.10", "away", relay).launch().await(true)
		share("1", beside.await(true), away)
	})
	for name, c := range map[string]struct {
		change func(relay, hidden *Config)
		want   string
	}{
		"Redis Cluster": {func(_, c *Config) { c.RespCluster = "127.0.0.1:7000" }, "--resp-cluster and --resp-sentinel need gossip"},
		"fixed address": {func(_, c *Config) { c.ChosenListen = false }, "cannot connect back"},
		"not a peer":    {func(relay, c *Config) { relay.PeerToPeer, c.PeerToPeer = false, false }, "cannot connect back"},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			w := newNATRing(t)
			relay := w.add("203.0.113.1", "")
			hidden := w.add("192.168.1.10", "home", relay)
			c.change(&relay.cfg, &hidden.cfg)
			relay.launch().await(false)
			hidden.launch()
			time.Sleep(30 * time.Second)
			if log := hidden.log(); !strings.Contains(log, c.want) || strings.Contains(log, "will relay") {
				t.Errorf("want %q, and no guest:\n%s", c.want, log)
			}
		})
	}
}

func TestPubSubReachesGuests(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("127.0.0.2", "")
		peers := []*natPeer{relay, w.add("127.0.0.3", "a", relay), w.add("127.0.0.4", "b", relay)}
		token, err := w.keys.NewToken(access.Grant{Role: access.Operator, Name: "op"}, time.Now(), time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range peers {
			r.cfg.Resp = strings.Replace(r.cfg.Listen, "7400", "6379", 1)
			r.launch().await(i > 0)
		}
		time.Sleep(10 * time.Second)
		send := func(r *natPeer, command string) (expect func(line string)) {
			conn, err := network.Dial(t.Context(), "tcp", r.cfg.Resp)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			_ = conn.SetDeadline(time.Now().Add(time.Minute))
			fmt.Fprintf(conn, "AUTH %s\r\n%s\r\n", token.Text(), command)
			lines := bufio.NewScanner(conn)
			return func(want string) {
				var got []string
				for lines.Scan() {
					if lines.Text() == want {
						return
					}
					got = append(got, lines.Text())
				}
				t.Fatalf("%s on %s: got %q, want %q", command, r.cfg.Listen, got, want)
			}
		}
		var subscribers []func(string)
		for _, r := range peers {
			subscribers = append(subscribers, send(r, "SUBSCRIBE news"))
			subscribers[len(subscribers)-1](":1")
		}
		for i, r := range peers {
			send(r, fmt.Sprint("PUBLISH news item", i))
			for _, expect := range subscribers {
				expect(fmt.Sprint("item", i))
			}
		}
	})
}

// The connections to a guest share TCP connections, but a large value must not make any peer look dead.
func TestGuestsOnThinUplinks(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		for _, h := range thinHosts {
			h.SetUplink(memnet.Link{Delay: 20 * time.Millisecond, Rate: 5 * memnet.Mbit, Queue: 100 * time.Millisecond})
			defer h.SetUplink(memnet.Link{})
		}
		w := newNATRing(t)
		relay, a, b := w.relayAndGuests()
		time.Sleep(30 * time.Second)
		peers := []*natPeer{relay, a, b}
		before := []int{len(relay.log()), len(a.log()), len(b.log())}
		var writing sync.WaitGroup
		value := bytes.Repeat([]byte("v"), 1<<20)
		writing.Go(func() {
			c := patientClient(t, a.joined().Addr, a.joined())
			for _, key := range natRingKeys {
				if _, err := c.Put(t.Context(), []byte("large "+key), value, node.LevelAll); err != nil {
					t.Error(err)
				}
			}
		})
		c := patientClient(t, b.joined().Addr, b.joined())
		for range 30 {
			for _, key := range natRingKeys {
				if _, err := c.Put(t.Context(), []byte(key), nil, node.LevelQuorum); err != nil {
					t.Error(err)
				}
			}
			time.Sleep(time.Second)
		}
		writing.Wait()
		for i, r := range peers {
			if log := r.log()[before[i]:]; strings.Contains(log, `"warn"`) || strings.Contains(log, "took ownership") {
				t.Errorf("the transfer has disturbed %s:\n%s", r.cfg.Listen, log)
			}
		}
	})
}

// The documented limit, once with a single relay, and once with more relays than a caller asks.
func TestFiftyPeers(t *testing.T) {
	testtier.FullOnly(t)
	for _, reachable := range []int{1, 12} {
		memnet.Run(t, fmt.Sprint(reachable, " reachable"), func(t *testing.T) {
			w := newNATRing(t)
			peers := []*natPeer{w.add("203.0.113.1", "").launch().await(false)}
			for i := 1; i < 50; i++ {
				r := w.add(fmt.Sprint("203.0.113.", i+1), "", peers[0])
				guest := i%4 != 0 || i/4 >= reachable
				if guest {
					w.hide(r, fmt.Sprint("home ", i))
				}
				peers = append(peers, r.launch().await(guest))
			}
			share("1", peers[49], peers...)
			time.Sleep(3 * time.Second) // until the last guest has chosen among the peers that it has just met
			view, err := dash.Collect(t.Context(), []string{peers[0].cfg.Listen}, w.operator(peers[0]))
			if err != nil || len(view.Processes) != len(peers) {
				t.Errorf("doctor sees %d peers: %v", len(view.Processes), err)
			}
			for _, p := range view.Processes {
				if want := min(reachable, 3); network.IsGuest(p.Addr) && len(p.Relays) != want {
					t.Errorf("%s has the relays %v, want %d: %s", p.Addr, p.Relays, want, p.Error)
				}
			}
			var crashing sync.WaitGroup
			for _, r := range peers {
				crashing.Go(r.crash)
			}
			crashing.Wait()
		})
	}
}

// The peer chooses its ID as a guest, and keeps the settings of that moment for its restarts within the program.
func TestFormerGuestGossips(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := newNATRing(t)
		relay := w.add("203.0.113.1", "").launch().await(false)
		r := w.add("192.168.1.10", "home", relay).launch().await(true)
		r.connect("203.0.113.2")
		conn := w.conn(r.await(false).joined().Addr, w.pass(access.Operator, "op"))
		hello, err := chordv1.NewRingServiceClient(conn).Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1})
		if got, want := hello.GetGossipAddr(), "203.0.113.2:7401"; got != want {
			t.Errorf("the peer gossips at %q (%v), want %q", got, err, want)
		}
	})
}

// Servers that join later wait for a guest under the name that follows from its provisional ID.
func TestGuestKeepsItsFirstName(t *testing.T) {
	testtier.FullOnly(t)
	for name, startedBefore := range map[string]bool{"at the first start": false, "after a start without a ring": true} {
		memnet.Run(t, name, func(t *testing.T) {
			w := newNATRing(t)
			relay := w.add("127.0.0.2", "")
			guest := w.add("127.0.0.3", "a", relay)
			if startedBefore {
				guest.launch()
				time.Sleep(time.Second)
				guest.stop()
			}
			relay.launch().await(false)
			guest.id = randomID().Seed()
			if got, want := guest.launch().await(true).joined().Addr, network.GuestAddr(guest.id); got != want {
				t.Errorf("the guest has joined as %s, want %s", got, want)
			}
		})
	}
}

// Only a server that has chosen its address can become a guest, and so asks its seeds whether they are peers.
func TestSilentSeedDoesNotDelayOrdinaryJoin(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		w := newNATRing(t)
		first, silent := w.add("127.0.0.2", ""), w.add("127.0.0.9", "gone")
		first.cfg.PeerToPeer = false
		first.launch().await(false)
		join := func(ip string, chosen bool) time.Duration {
			r, began := w.add(ip, "", first, silent), time.Now()
			r.cfg.PeerToPeer, r.cfg.ChosenListen = false, chosen
			r.launch().await(false)
			return time.Since(began)
		}
		if chosen, fixed := join("127.0.0.3", true), join("127.0.0.4", false); chosen > fixed+time.Second {
			t.Errorf("the join takes %v with a chosen address, but %v with a fixed one", chosen, fixed)
		}
	})
}

// Clients must not use up the connections of the ring's servers by calling a server that is not the guest's relay.
func TestForwardedClientsCountAsClients(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		const limit = 256 // of a relay, for the connections of clients to one guest
		w := newNATRing(t)
		first := w.add("127.0.0.2", "").launch().await(false)
		reachable := []string{first.cfg.Listen}
		for i := range 3 {
			reachable = append(reachable, w.add(fmt.Sprint("127.0.0.", 3+i), "", first).launch().await(false).cfg.Listen)
		}
		guest := w.add("127.0.0.9", "a", first).launch().await(true).joined().Addr
		time.Sleep(30 * time.Second) // until the guest has chosen among all four
		operator := w.operator(first)
		view, err := dash.Collect(t.Context(), reachable, operator)
		mustSucceed(t, err)
		operator.Close()
		time.Sleep(time.Second) // until its connections no longer count
		var relays []string
		for _, p := range view.Processes {
			relays = append(relays, p.Relays...)
		}
		gateways := slices.DeleteFunc(reachable, func(addr string) bool { return slices.Contains(relays, addr) })
		if len(gateways) != 1 {
			t.Fatalf("the guest has the relays %v, want three", relays)
		}

		pass := w.pass(access.Client, "web")
		open := func(conn *grpc.ClientConn) error {
			stream, err := chordv1.NewRelayServiceClient(conn).Dial(t.Context())
			if err == nil {
				_ = stream.Send(&chordv1.RelayData{Guest: guest}) // if it fails, Recv returns the reason
				_, err = stream.Recv()
			}
			return err
		}
		for range limit { // with a handshake each, because the guest closes connections that have none
			toGuest := chordv1.NewRingServiceClient(w.conn(guest, pass, rpc.WithRelays(pass, gateways[0])))
			_, err := toGuest.Hello(t.Context(), &chordv1.HelloRequest{Protocol: 1})
			mustSucceed(t, err)
		}
		var refusals []error
		for _, addr := range relays {
			if err := open(w.conn(addr, pass)); err != nil {
				refusals = append(refusals, err)
			}
		}
		if len(refusals) != 1 || !strings.Contains(refusals[0].Error(), fmt.Sprint("limit of ", limit)) {
			t.Errorf("the relays refuse another client with %v; want one of them at its limit for clients", refusals)
		}
	})
}
