package host

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
)

// A thinUplink needs over three seconds for thinValue, which is longer than every attempt's timeout.
var (
	thinUplink = memnet.Link{Delay: 20 * time.Millisecond, Rate: 5 * memnet.Mbit, Queue: 300 * time.Millisecond}
	thinHosts  = []memnet.Host{memnet.Server(0), memnet.Server(1), memnet.Server(2)}
)

const thinValue = 2 << 20

// startThinRing starts three servers with thin uplinks. It returns the owner of the hash tag {t}, and another server.
func startThinRing(t *testing.T) (owner, other *process) {
	cfgs := make([]Config, len(thinHosts))
	for i, h := range thinHosts {
		h.SetUplink(thinUplink)
		cfgs[i] = inMemory()
		cfgs[i].Listen, cfgs[i].FixedValueLimit = h.Addr(), true
		cfgs[i].Resp = strings.Replace(h.Addr(), ":0", ":6379", 1)
	}
	r := runRing(t, cfgs, Options{})
	time.Sleep(10 * time.Second)
	i := slices.IndexFunc(r, func(p *process) bool {
		_, err := p.core.Serve(t.Context(), node.Op{Kind: node.OpPut, Key: []byte("{t}"), Level: node.LevelAll})
		return err == nil
	})
	return r[i], r[(i+1)%len(r)]
}

func patientClient(t *testing.T, addr string, here *rpc.Here) *rpc.Client {
	cfg := rpc.DefaultClientConfig(addr)
	cfg.Timeout, cfg.Here = 30*time.Second, here
	c, err := rpc.NewClient(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// sendThinValue sends a Redis command whose last argument is large.
func sendThinValue(ctx context.Context, p *process, args ...string) error {
	ip, _, _ := strings.Cut(p.Addr(), ":")
	conn, err := network.Dial(ctx, "tcp", ip+":6379")
	if err != nil {
		return err
	}
	defer conn.Close()
	fmt.Fprintf(conn, "*%d\r\n", len(args)+1)
	for _, arg := range append(args, strings.Repeat("v", thinValue)) {
		fmt.Fprintf(conn, "$%d\r\n%s\r\n", len(arg), arg)
	}
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && reply != "+OK\r\n" {
		return fmt.Errorf("got the reply %q", reply)
	}
	return err
}

// Whichever way a value takes between servers, it crosses each link once.
func TestThinLinksCarryValuesOnce(t *testing.T) {
	testtier.FullOnly(t)
	key, value := []byte("{t}"), make([]byte, thinValue)
	for name, c := range map[string]struct {
		copies int64
		run    func(t *testing.T, owner, other *process) error
	}{
		"SET": {3, func(t *testing.T, _, other *process) error { return sendThinValue(t.Context(), other, "SET", "{t}") }},
		"script": {3, func(t *testing.T, _, other *process) error {
			return sendThinValue(t.Context(), other, "EVAL", "return redis.call('set', KEYS[1], ARGV[1])", "1", "{t}")
		}},
		"embedded client": {3, func(t *testing.T, _, other *process) error {
			_, err := patientClient(t, other.Addr(), other.localClient.here()).Put(t.Context(), key, value, node.LevelQuorum)
			return err
		}},
		"write behind another": {2, func(t *testing.T, owner, _ *process) error {
			go owner.core.Serve(t.Context(), node.Op{Kind: node.OpPut, Key: key, Value: value})
			time.Sleep(time.Second)
			_, err := owner.core.Serve(t.Context(), node.Op{Kind: node.OpDelete, Key: key})
			return err
		}},
		"repair": {2, func(_ *testing.T, owner, _ *process) error {
			record, _, _ := owner.data.Records.GetAt(ring.BySlot.Of(key), key)
			record.Value = value
			record.Version.Time++
			_, err := owner.data.Records.Apply([]node.Record{record})
			time.Sleep(5 * time.Minute)
			return err
		}},
	} {
		memnet.Run(t, name, func(t *testing.T) {
			owner, other := startThinRing(t)
			err := c.run(t, owner, other)
			time.Sleep(10 * time.Second)
			if got := memnet.Between(thinHosts...) / thinValue; err != nil || got != c.copies {
				t.Errorf("got %v and %d copies, want %d", err, got, c.copies)
			}
		})
	}
}

// PutMany sends no more at once than the link carries within the default timeout.
func TestThinLinkPacesPutMany(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		cfg := inMemory()
		cfg.Listen = memnet.Server(0).Addr()
		r := runRing(t, []Config{cfg}, Options{})
		memnet.Clients.SetUplink(thinUplink)
		pairs := make([]rpc.Pair, 60)
		for i := range pairs {
			pairs[i] = rpc.Pair{Key: fmt.Append(nil, i), Value: make([]byte, 100e3)}
		}
		for _, a := range client(t, r[0].Addr()).PutMany(t.Context(), pairs, node.LevelQuorum) {
			if a.Err != nil {
				t.Fatal(a.Err)
			}
		}
	})
}

// Progress does not hide a server that vanishes in the middle of a transfer.
func TestThinLinkFailsOver(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		owner, other := startThinRing(t)
		c, done := patientClient(t, other.Addr(), nil), make(chan error)
		go func() {
			_, err := c.Put(t.Context(), []byte("{t}"), make([]byte, thinValue), node.LevelQuorum)
			done <- err
		}()
		time.Sleep(2500 * time.Millisecond)
		for _, h := range thinHosts {
			if strings.HasPrefix(owner.Addr(), strings.TrimSuffix(h.Addr(), "0")) {
				h.SetUplink(memnet.Link{Down: true})
				h.SetDownlink(memnet.Link{Down: true})
			}
		}
		time.Sleep(2 * time.Second)
		if route := other.reach.Route(owner.Addr()); route.State.Usable() {
			t.Errorf("after two seconds, the route to the owner is %v", route)
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
