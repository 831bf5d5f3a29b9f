package node_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
)

// joinWithCapacity starts an empty in-memory server, which joins the ring in the background.
func (c *cluster) joinWithCapacity(via *process, id node.Identity, addr string, bytes int64) *process {
	p := c.restart(id, addr, store.NewMemoryIn(store.NewCapacity(bytes)))
	c.joinInBackground(p, via)
	return p
}

func (c *cluster) joinInBackground(p, via *process) {
	p.rt.Go(func() {
		err := p.Join(c.t.Context(), []string{via.addr})
		if err != nil && !errors.Is(err, context.Canceled) {
			c.t.Errorf("join: %v", err)
		}
	})
}

// overfill adds about the given number of bytes to a full ring, and returns the keys.
func (c *cluster) overfill(p *process, bytes int) (keys []string) {
	for i := range bytes / 4000 {
		keys = append(keys, fmt.Sprint("more-", i))
		if _, err := p.Do(c.t.Context(), shrink(keys[i], string(make([]byte, 4000)), node.Always)); err != nil {
			c.t.Fatal(err)
		}
	}
	return keys
}

// A full ring is always a little over its limit. A server with the same limit must still get all of its data back.
func TestRestartInFullRing(t *testing.T) {
	const limit = 1 << 20
	cfg := node.DefaultConfig()
	cfg.BatchRecords = 2 // otherwise the last batch could hold the whole excess
	inCluster(t, 35, cfg, func(c *cluster) {
		procs := c.withCapacities(limit, limit, limit)
		c.fillUp(procs[0], 100)
		c.overfill(procs[0], limit/25)
		c.kill(procs[2])
		time.Sleep(time.Second)
		c.joinWithCapacity(procs[0], procs[2].id, procs[2].addr, limit)
		c.converge(time.Minute)
	})
}

// A server that has run out of space while it copied a key range does not get that range's deletes. It must still
// recover, whether or not the ring wants it as the owner.
func TestDeletesFreeServerThatCouldNotCatchUp(t *testing.T) {
	const limit = 1 << 20
	cfg := node.DefaultConfig()
	cfg.BatchRecords = 32
	for victim := range 3 {
		t.Run(fmt.Sprint("server ", victim), func(t *testing.T) {
			if victim > 0 {
				testtier.FullOnly(t)
			}
			inCluster(t, 36, cfg, func(c *cluster) {
				procs := c.withCapacities(limit, limit, limit)
				via := procs[(victim+1)%3]
				value := string(make([]byte, 4000))
				arc := procs[0].Status().Nodes[0].View.Arc()
				var keys []string
				for i := 0; via.store.Writable() == nil; i++ {
					if key := fmt.Sprint("key-", i); arc.Contains(via.Placement().Of([]byte(key))) {
						keys = append(keys, key)
						c.put(via, key, value)
						time.Sleep(10 * delay)
					}
				}
				c.kill(procs[victim])
				time.Sleep(time.Second)
				c.joinWithCapacity(via, procs[victim].id, procs[victim].addr, limit/2)
				time.Sleep(time.Minute)
				for i, key := range keys {
					if i%4 == 0 {
						continue
					}
					if _, err := via.Do(c.t.Context(), node.Op{Kind: node.OpDelete, Key: []byte(key)}); err != nil {
						c.t.Fatal(err)
					}
				}
				c.converge(3 * time.Minute)
			})
		})
	}
}

// The ring assigns keys to a new server that has no space for them. If their old owner fails, a replica must take over.
func TestFullCandidateDoesNotBlockFailover(t *testing.T) {
	const limit = 1 << 20
	inCluster(t, 37, node.DefaultConfig(), func(c *cluster) {
		procs := c.withCapacities(limit, limit, limit)
		keys := c.fillUp(procs[0], 100)
		keys = append(keys, c.overfill(procs[0], limit/6)...)
		c.joinWithCapacity(procs[0], node.Identity{Process: [16]byte{9}, VNodes: 8}, "10.0.0.9:7400", limit/64)
		time.Sleep(time.Minute)
		c.kill(procs[2])
		c.wantReadable(procs[0], keys)
	})
}

// Several servers are too small for their shares, and step aside. Every key must still survive the failure of a server.
func TestSeveralFullCandidates(t *testing.T) {
	testtier.FullOnly(t)
	const limit = 1 << 20
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inCluster(t, seed, node.DefaultConfig(), func(c *cluster) {
				procs := c.withCapacities(limit, limit, limit)
				keys := c.fillUp(procs[0], 100)
				for i := range 3 {
					id := node.Identity{Process: [16]byte{byte(7 + i), byte(seed)}, VNodes: 8}
					c.joinWithCapacity(procs[0], id, fmt.Sprintf("10.0.0.%d:7400", 7+i), limit/8)
					time.Sleep(5 * time.Second)
				}
				time.Sleep(30 * time.Second)
				c.kill(procs[2])
				c.wantReadable(procs[0], keys)
			})
		})
	}
}

// wantReadable checks that each key can be read within a few seconds.
func (c *cluster) wantReadable(p *process, keys []string) {
	for _, key := range keys {
		c.eventually(5*time.Second, func() error {
			r, err := p.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key)})
			if err == nil && !r.Found {
				c.t.Errorf("%s is lost", key)
			}
			return err
		})
	}
}
