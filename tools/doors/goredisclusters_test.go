package doors_test

import (
	"bufio"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/chordkv/chord/tools/doors/servers"
)

// A Redis Cluster client sends commands directly to each key's owner, even after one server has joined and another has
// failed. Its writes during that time are applied exactly once and in order.
func TestGoRedisCluster(t *testing.T) {
	own := []string{"--resp-cluster", "127.0.0.1:0"}
	ring := startRing(t, own...)
	var addrs []string
	for _, c := range ring {
		addrs = append(addrs, c.Resp)
	}
	c, ctx := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs}), t.Context()
	defer c.Close()
	toOwners(t, c, ring)

	l, stop := startLoadWith(t, c)
	l.wait(t, 100)
	b, _ := programs()
	joined, err := b.Chordd(filepath.Join(folder(t), "joined"), append(own, "--join", ring[0].Listen)...)
	must(t, err)
	defer joined.Kill()
	l.wait(t, 300)
	stop()
	l.check(t, goRedis(t, endpoint{"tcp", ring[0].Resp}))
	toOwners(t, c, append(ring, joined))

	ring[1].Kill()
	for i := range 200 {
		eventually(t, func() error { return c.Set(ctx, fmt.Sprint("after:", i), i, 0).Err() })
	}
	toOwners(t, c, []*servers.Chordd{ring[0], ring[2], joined})
	if n, err := c.DBSize(ctx).Result(); err != nil || n < 200 || n > 200+100+2*loadedKeys {
		t.Errorf("%d keys, %v; want each key counted once, not once per server", n, err)
	}
}

// toOwners waits until a client sends each command to the owner of its key.
func toOwners(t *testing.T, c *redis.ClusterClient, ring []*servers.Chordd) {
	t.Helper()
	eventually(t, func() error {
		before := ways(t, ring)
		for i := range 100 {
			if err := c.Set(t.Context(), fmt.Sprint("owned:", i), i, 0).Err(); err != nil {
				return err
			}
		}
		after := ways(t, ring)
		if n := after["owner"] - before["owner"]; n != 100 {
			return fmt.Errorf("%d of 100 commands reached the owners directly: %v, then %v", n, before, after)
		}
		return nil
	})
}

// ways counts the commands from cluster clients that reached their key's owner directly, and those that did not.
func ways(t *testing.T, ring []*servers.Chordd) map[string]int {
	t.Helper()
	sum := map[string]int{}
	for _, c := range ring {
		r, err := http.Get(c.Admin + "metrics")
		must(t, err)
		defer r.Body.Close()
		for lines := bufio.NewScanner(r.Body); lines.Scan(); {
			var n int
			if rest, ok := strings.CutPrefix(lines.Text(), `chord_resp_cluster_operations_total{way="`); ok {
				way, count, _ := strings.Cut(rest, `"} `)
				_, err := fmt.Sscan(count, &n)
				must(t, err)
				sum[way] += n
			}
		}
	}
	return sum
}

// eventually waits until complaint returns nil.
func eventually(t *testing.T, complaint func() error) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		err := complaint()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatal(err)
		}
	}
}
