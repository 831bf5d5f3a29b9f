package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// tolerantFlags keep a slow machine or disk from making a Redis command time out.
var tolerantFlags = []string{"--resp-timeout", "30s", "--sync", "never"}

// TestNetworkFaults checks that a key is served through every server that reaches a majority of the key's replicas,
// directly or through one other server. The clients of such servers get no error, whether the fault begins, lasts or
// ends. Every other server fails its readiness check.
func TestNetworkFaults(t *testing.T) {
	fullTier(t) // not parallel with other tests, because its two rings keep the processors busy
	for _, name := range []string{"plaintext", "TLS"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startTestbed(t, ringSpec{servers: 5, encrypted: name == "TLS", args: tolerantFlags})
			for i, f := range []fault{
				faultCutLink, faultOneWayPackets, faultOneWayCalls, faultBridge, faultMute, faultDeaf, faultHang, faultIsolation,
			} {
				t.Run(f.name, func(t *testing.T) { endureFault(t, b, b.rotated(i), f) })
			}
		})
	}
}

// endureFault causes one fault and ends it, with clients of every kind on the servers.
func endureFault(t *testing.T, b *testbed, ring []*chordd, f fault) {
	waitRecovered(t, ring) // in case the previous fault has failed its test
	healthy, name := f.healthy(ring), strings.ReplaceAll(f.name, " ", "-")
	c := newClientele(t, b, healthy, name)
	listeners := c.listen(t, "early")
	waitBlocked(t, healthy, len(ring))
	wantDelivered(t, listeners, "before")
	load := startTraffic(t, name, ring, 150)
	load.waitServed(t, ring)

	began := time.Now()
	f.begin(b, ring)
	t.Cleanup(func() { f.end(b, ring) })
	load.waitServed(t, healthy)
	observers := observe(t, healthy)
	eventually(t, 20*time.Second, "the healthy servers form one ring", func() error { return oneRing(t, observers) })
	waitReady(t, healthy...)
	if f.victim == unreachable {
		waitUnready(t, ring[0])
	}
	listeners = append(listeners, c.listen(t, "late")...)
	waitBlocked(t, healthy, 2*len(ring))
	wantDelivered(t, listeners, "during")
	c.checkCommands(t)
	if f.name == faultBridge.name {
		c.checkSecrecy(t, b)
	}

	ended := time.Now()
	f.end(b, ring)
	waitRecovered(t, ring)
	load.waitServed(t, ring)
	wantDelivered(t, listeners, "after")
	if seen := load.disruption(healthy, began, time.Now()); len(seen.errors) > 0 {
		t.Errorf("the fault ended at %+.2f s, and the clients of healthy servers saw %v", ended.Sub(began).Seconds(), seen)
	}
}

// TestMuteServerDies kills a server that has been unable to open connections, as an operator would. Meanwhile its
// neighbors could still fetch its successor lists, which name no other server. The survivors must form one ring.
func TestMuteServerDies(t *testing.T) {
	fullTier(t)
	t.Parallel()
	for _, servers := range []int{3, 5} {
		for name, args := range map[string][]string{"gossip": nil, "no gossip": {"--gossip", "off"}} {
			t.Run(fmt.Sprintf("%d servers, %s", servers, name), func(t *testing.T) {
				t.Parallel()
				b := startTestbed(t, ringSpec{servers: servers, args: slices.Concat(args, tolerantFlags)})
				mute, survivors := b.ring[0], b.ring[1:]
				load := startTraffic(t, "load", b.ring, 100)
				load.waitServed(t, b.ring)

				faultMute.begin(b, b.ring)
				waitUnready(t, mute)
				time.Sleep(8 * time.Second) // for wrong successor lists to spread, and for gossip to give up on the server
				mute.kill()
				b.drop()

				waitRecovered(t, survivors)
				load.waitServed(t, survivors)
				mute.start()
				waitRecovered(t, b.ring)
				load.waitServed(t, b.ring)
			})
		}
	}
}

// waitUnready waits until a running server fails its readiness check.
func waitUnready(t *testing.T, d *chordd) {
	t.Helper()
	eventually(t, 20*time.Second, d.name+" fails /readyz", func() error {
		page, err := d.get("/readyz")
		if !strings.HasSuffix(page, "not ready\n") {
			return errors.Join(fmt.Errorf("it responds with %q", page), err)
		}
		return nil
	})
}

// clientele has the clients of some servers, and keys on every server of the ring.
type clientele struct {
	name    string // all keys begin with it
	servers []*chordd
	redis   []*redis.Client // one for each of servers
	client  *rpc.Client     // on the host that has no server
	tags    []string        // for each server of the ring, a hash tag that it owns before the fault
	listed  []string        // sorted keys that always exist
}

func newClientele(t *testing.T, b *testbed, servers []*chordd, name string) *clientele {
	t.Helper()
	c := &clientele{name: name, servers: servers}
	cfg := rpc.DefaultClientConfig()
	for _, d := range servers {
		c.redis, cfg.Servers = append(c.redis, d.redisClient(t)), append(cfg.Servers, d.listen)
	}
	cfg.Access, cfg.Timeout = servers[0].pass, patience(cfg.Timeout)
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(b.dialFrom(len(b.ring)))}
	var err error
	if c.client, err = rpc.NewClient(cfg); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.client.Close() })

	for i := range 100 {
		c.listed = append(c.listed, fmt.Sprintf("%s/listed/{%03d}", name, i))
	}
	answers, err := c.putListed(t)
	if err != nil {
		t.Fatal(err)
	}
	var owners []string
	for i, answer := range answers {
		if owner := answer.Result.Owner.Addr; !slices.Contains(owners, owner) {
			owners, c.tags = append(owners, owner), append(c.tags, fmt.Sprintf("{%03d}", i))
		}
	}
	if len(owners) != len(b.ring) {
		t.Fatalf("the keys have the owners %v, want all %d servers", owners, len(b.ring))
	}
	return c
}

// putListed writes the listed keys with the Go client. It returns the answers, and the first of their errors.
func (c *clientele) putListed(t *testing.T) (answers []node.Answer, err error) {
	var pairs []rpc.Pair
	for _, key := range c.listed {
		pairs = append(pairs, rpc.Pair{Key: []byte(key), Value: []byte("value")})
	}
	answers = c.client.PutMany(t.Context(), pairs, node.LevelQuorum)
	for _, answer := range answers {
		err = cmp.Or(err, answer.Err)
	}
	return answers, err
}

// across returns a client of the server that is on the other side of any cut from server i.
func (c *clientele) across(i int) *redis.Client { return c.redis[len(c.redis)-1-i] }

// listen starts a subscriber on each server, a blocked pop for each pair of server and owner, and watches for each
// owner.
func (c *clientele) listen(t *testing.T, name string) (all []*listener) {
	t.Helper()
	prefix := c.name + "/" + name
	for i, d := range c.servers {
		all = append(all, subscriber(t, d, c.across(i), fmt.Sprint(prefix, "/channel/", i)))
		for _, tag := range c.tags {
			all = append(all, popper(t, d, c.across(i), fmt.Sprint(prefix, "/queue/", tag, i)))
		}
	}
	for i, tag := range c.tags {
		sender := c.redis[i%len(c.redis)]
		all = append(all, keyWatcher(t, c.client, sender, prefix+"/key/"+tag), prefixWatcher(t, c.client, sender, prefix+"/prefix/"+tag))
	}
	return all
}

// checkCommands runs the checks below, all at the same time.
func (c *clientele) checkCommands(t *testing.T) {
	var checks sync.WaitGroup
	for i := range c.servers {
		checks.Go(func() { c.checkTransactions(t, i) })
		checks.Go(func() { c.checkListing(t, i) })
	}
	checks.Go(func() { c.checkGoClient(t) })
	checks.Wait()
}

// checkTransactions checks at server i that a transaction with WATCH commits, unless a client on the other side changes
// its key.
func (c *clientele) checkTransactions(t *testing.T, i int) {
	ctx := t.Context()
	for _, tag := range c.tags {
		key := fmt.Sprint(c.name, "/watched/", tag, i)
		for _, want := range []error{nil, redis.TxFailedErr} {
			err := c.redis[i].Watch(ctx, func(tx *redis.Tx) error {
				if want != nil {
					if err := c.across(i).Incr(ctx, key).Err(); err != nil {
						return err
					}
				}
				_, err := tx.TxPipelined(ctx, func(p redis.Pipeliner) error { return p.Incr(ctx, key).Err() })
				return err
			}, key)
			if !errors.Is(err, want) {
				t.Errorf("%s: a transaction that watches %s: got %v, want %v", c.servers[i].name, key, err, want)
			}
		}
	}
}

// checkListing checks that KEYS and SCAN find all keys through server i.
func (c *clientele) checkListing(t *testing.T, i int) {
	check := func(command string, keys []string, err error) {
		if slices.Sort(keys); err != nil || !slices.Equal(slices.Compact(keys), c.listed) {
			t.Errorf("%s: %s finds %d keys, %v; want %d", c.servers[i].name, command, len(keys), err, len(c.listed))
		}
	}
	pattern := c.name + "/listed/*"
	keys, err := c.redis[i].Keys(t.Context(), pattern).Result()
	check("KEYS", keys, err)

	keys = nil
	scan := c.redis[i].Scan(t.Context(), 0, pattern, 500).Iterator()
	for scan.Next(t.Context()) {
		keys = append(keys, scan.Val())
	}
	check("SCAN", keys, scan.Err())
}

// checkGoClient writes and scans all keys with the Go client, which still knows their owners from before the fault.
func (c *clientele) checkGoClient(t *testing.T) {
	if _, err := c.putListed(t); err != nil {
		t.Errorf("the Go client: %v", err)
	}
	var keys []string
	only := func(key []byte) bool { return strings.HasPrefix(string(key), c.name+"/listed/") }
	err := c.client.Scan(t.Context(), ring.FullArc(), node.Cursor{}, rpc.ScanOptions{Only: only}, func(r node.Record) error {
		keys = append(keys, string(r.Key))
		return nil
	})
	if slices.Sort(keys); err != nil || !slices.Equal(keys, c.listed) {
		t.Errorf("the Go client's scan finds %d keys, %v; want %d", len(keys), err, len(c.listed))
	}
}

// checkSecrecy captures all traffic between the servers, including what enters and leaves the server in the middle,
// while every server writes to every owner. The value must be visible if and only if the ring is not encrypted.
func (c *clientele) checkSecrecy(t *testing.T, b *testbed) {
	t.Helper()
	const value = "marked with an X"
	wire := b.capture(value)
	for i, d := range c.servers {
		for _, tag := range c.tags {
			if err := c.redis[i].Set(t.Context(), c.name+"/secret/"+tag, value, 0).Err(); err != nil {
				t.Errorf("%s: %v", d.name, err)
			}
		}
	}
	time.Sleep(100 * time.Millisecond) // for the last frame to be examined
	wire.end()
	if encrypted := c.servers[0].pass != nil; wire.ports[7400] == 0 || encrypted != (wire.seen[value] == 0) {
		t.Errorf("%d of %d frames contain the value; encrypted: %v", wire.seen[value], wire.ports[7400], encrypted)
	}
}
