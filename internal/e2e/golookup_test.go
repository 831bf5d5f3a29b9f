package e2e

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/big"
	"os"
	"regexp"
	"slices"
	"testing"
	"time"

	api "github.com/chordkv/chord"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// dialDev starts chordd with a --dev option, and returns a client of its ring.
func dialDev(t *testing.T, args ...string) *api.Client {
	t.Helper()
	d := newChordd(t, "dev", append(args, "--listen", "127.0.0.1:0", "--admin", "off", "--data", "./chord-data")...)
	d.start()
	var client *api.Client
	eventually(t, time.Minute, "the banner", func() (err error) {
		banner, _ := os.ReadFile(d.log)
		m := regexp.MustCompile(`server 1 +(\S+)\s`).FindSubmatch(banner)
		if m == nil {
			return fmt.Errorf("no address in %q", banner)
		}
		client, err = api.Dial(string(m[1]))
		return err
	})
	t.Cleanup(func() { client.Close() })
	return client
}

// TestGoLookup compares Client.Lookup and Client.Servers with the definitions, applied to the virtual nodes that each
// server reports for itself. The comparison is retried, because a busy machine can make a server drop a slow neighbor.
func TestGoLookup(t *testing.T) {
	fullTier(t)
	for dev, size := range map[string]int{"--dev": 5, "--dev=chord": 32} {
		t.Run(dev, func(t *testing.T) {
			client := dialDev(t, dev)
			eventually(t, time.Minute, "the lookups are right", func() error {
				servers, err := client.Servers(t.Context())
				if err != nil || len(servers) != size {
					return fmt.Errorf("got %d servers, want %d: %w", len(servers), size, err)
				}
				var c census
				for _, s := range servers {
					if err := c.ask(t.Context(), s.Addr); err != nil {
						return err
					}
				}
				var r textbookRing
				slices.SortFunc(c.nodes, func(a, b ring.Ref) int { return a.ID.Compare(b.ID) })
				for _, n := range c.nodes {
					r = append(r, textbookNode{n.ID.String(), n.Addr})
				}
				return errors.Join(r.compareServers(servers), r.compareLookups(t.Context(), client))
			})
		})
	}
}

func (r textbookRing) compareServers(servers []api.Server) error {
	shares, positions := map[string]float64{}, map[string][]string{}
	fraction := func(n textbookNode) float64 {
		id, _ := new(big.Int).SetString(n.ID, 16)
		f, _ := id.Float64()
		return math.Ldexp(f, -160)
	}
	for i, n := range r {
		shares[n.Addr] += math.Mod(1+fraction(n)-fraction(r[(i+len(r)-1)%len(r)]), 1)
		positions[n.Addr] = append(positions[n.Addr], n.ID)
	}
	for _, s := range servers {
		if s.Down || math.Abs(s.Share-shares[s.Addr]) > 1e-9 || fmt.Sprint(s.Positions) != fmt.Sprint(positions[s.Addr]) {
			return fmt.Errorf("got %+v, want the share %v and the positions %v", s, shares[s.Addr], positions[s.Addr])
		}
	}
	return nil
}

func (r textbookRing) compareLookups(ctx context.Context, client *api.Client) error {
	longest := 0
	for i := range 100 {
		key := fmt.Sprint("key", i)
		position := ring.BySlot.Of([]byte(key))
		var replicas []string
		for at := r.successor(position.String()); len(replicas) < 3; at++ {
			if addr := r[at%len(r)].Addr; !slices.Contains(replicas, addr) {
				replicas = append(replicas, addr)
			}
		}
		l, err := client.Lookup(ctx, key)
		if err != nil || l.Position != position || l.Owner != replicas[0] || !slices.Equal(l.Replicas, replicas) || l.Hops[len(l.Hops)-1] != l.Owner {
			return fmt.Errorf("%s: got %+v, want %v at %v: %w", key, l, replicas, position, err)
		}
		longest = max(longest, len(l.Hops))
	}
	if longest < 2 {
		return errors.New("no lookup reported more than one hop")
	}
	return nil
}

// In a ring with SHA-256 placement, a service works, and a transaction fails without retries.
func TestGoClientOnSHA256Ring(t *testing.T) {
	quickTier(t)
	client := dialDev(t, "--dev", "--dev-servers", "1", "--placement", "sha256")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	service, err := client.Service(ctx, "s", 1)
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	refusal := errors.New("the shard has not started")
	err = service.Serve(ctx, "a", func(_ context.Context, shard *api.Shard) {
		refusal = shard.Txn(api.Put(shard.Key("k"), nil))
		cancel()
	})
	failed, ok := errors.AsType[*rpc.OpError](refusal)
	if err != nil || !ok || failed.Retryable || !errors.Is(refusal, node.ErrApart) || errors.Is(refusal, api.ErrUnavailable) {
		t.Errorf("Serve returned %v; Txn returned %v, want a permanent error", err, refusal)
	}
}
