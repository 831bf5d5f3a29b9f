package node_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testtier"
	"github.com/chordkv/chord/node"
)

// TestEveryQuorum: whatever N, W and R are, and however far the processes are from one another, in a calm ring every
// put and get succeeds, and a get returns what was put last.
func TestEveryQuorum(t *testing.T) {
	for n := 1; n <= testtier.Pick(4, 7); n++ {
		for w := 1; w <= n; w++ {
			for r := 1; r <= n; r++ {
				cfg := node.DefaultConfig()
				cfg.Replicas, cfg.WriteQuorum, cfg.ReadQuorum = n, w, r
				t.Run(fmt.Sprintf("N=%d,W=%d,R=%d", n, w, r), func(t *testing.T) {
					inCluster(t, uint64(100*n+10*w+r), cfg, calmReads)
				})
			}
		}
	}
}

// calmReads puts keys and reads each of them, in a ring that has more processes than a key has replicas.
func calmReads(c *cluster) {
	procs := c.bootstrap(c.cfg.Replicas+2, 1)
	for _, p := range procs {
		c.setFar(p.addr, time.Duration(c.rng.IntN(100))*time.Millisecond)
	}
	c.converge(time.Minute)
	for round := range 3 {
		for i, p := range procs {
			c.put(p, fmt.Sprint("key", i), fmt.Sprint("round ", round))
		}
		time.Sleep(3 * time.Second) // so that no owner knows from its writes that nobody has taken over
		for i := range procs {
			c.wantValue(procs[(i+round)%len(procs)], fmt.Sprint("key", i), fmt.Sprint("round ", round))
		}
	}
}

// TestReadsWithoutReplicas: while some of the other processes refuse calls, or do not answer, each of the reads that
// come together is answered once: rightly, or by an error that says what is missing, or that the key is about to be
// claimed. Its owner takes reads and writes of level one all the time, which the others have when they are back.
func TestReadsWithoutReplicas(t *testing.T) {
	for _, fault := range []error{fmt.Errorf("%w: connection refused", node.ErrUnreachable), errSilent} {
		for _, missing := range testtier.Pick([]int{2}, []int{1, 2, 3, 4}) {
			inCluster(t, uint64(missing), node.DefaultConfig(), func(c *cluster) {
				procs := c.bootstrap(5, 4)
				c.converge(time.Minute)
				owner, others := procs[0], procs[1:1+missing]
				keys := c.ownKeys(owner, 20)
				value := "value of "
				read := func(claimed bool) (failed int) {
					for _, o := range c.batch(owner, gets(keys)) {
						if o.Err != nil {
							failed++
						}
						if o.Err == nil && string(o.Result.Value) != value+keys[o.Index] || o.Err != nil &&
							(!errors.Is(o.Err, node.ErrConsistency) && !(claimed && errors.Is(o.Err, node.ErrSuperseded)) || strings.Contains(o.Err.Error(), "%!")) {
							c.t.Fatalf("%d processes %v: got %q, error %v", missing, fault, o.Result.Value, o.Err)
						}
					}
					return failed
				}
				c.batch(owner, puts(keys))
				for _, p := range others {
					c.setFault(p.addr, fault)
				}
				for range 50 {
					read(true)
					time.Sleep(100 * time.Millisecond)
				}
				time.Sleep(10 * time.Second)
				read(false)
				value = "of level one: "
				for _, key := range keys {
					op := put(key, value+key, node.Always)
					op.Level = node.LevelOne
					if _, err := owner.Do(c.t.Context(), op); err != nil {
						c.t.Fatalf("%d processes %v: put at level one: %v", missing, fault, err)
					}
					if r, err := owner.Do(c.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(key), Level: node.LevelOne}); err != nil || string(r.Value) != value+key {
						c.t.Fatalf("%d processes %v: get at level one: %q, %v", missing, fault, r.Value, err)
					}
				}
				for _, p := range others {
					c.setFault(p.addr, nil)
				}
				c.converge(10 * time.Minute)
				if failed := read(false); failed > 0 {
					c.t.Errorf("%d reads failed when all processes were back", failed)
				}
			})
		}
	}
}

// TestQuorumsOfMoreReplicas: who sets nothing but the number of replicas has a write on more than half of them before
// it is acknowledged; who sets quorums has those.
func TestQuorumsOfMoreReplicas(t *testing.T) {
	for _, q := range []struct{ replicas, write, acks int }{{1, 0, 1}, {2, 0, 2}, {3, 0, 2}, {4, 0, 3}, {5, 0, 3}, {5, 4, 4}, {5, 2, 1}} {
		cfg := node.DefaultConfig()
		cfg.Replicas, cfg.WriteQuorum = q.replicas, q.write
		inCluster(t, uint64(10*q.replicas+q.write), cfg, func(c *cluster) {
			procs := c.bootstrap(6, 1)
			c.converge(time.Minute)
			key := c.ownKeys(procs[0], 1)[0]
			for i, p := range procs[1:] {
				c.setFar(p.addr, time.Duration(i+1)*50*time.Millisecond) // so that no more answer in time than have to
			}
			if r := c.do(procs[0], put(key, "value", node.Always)); r.Acks != q.acks {
				t.Errorf("%+v: acknowledged by %d", q, r.Acks)
			}
		})
	}
}

// TestFewerProcessesThanReplicas: a ring that is smaller than the number of replicas serves as long as most of it is
// there.
func TestFewerProcessesThanReplicas(t *testing.T) {
	cfg := node.DefaultConfig()
	cfg.Replicas = 5
	inCluster(t, 138, cfg, func(c *cluster) {
		procs := c.bootstrap(3, 1)
		c.converge(time.Minute)
		c.put(procs[0], "key", "before")
		c.kill(procs[2])
		time.Sleep(time.Minute)
		c.wantValue(procs[0], "key", "before")
		c.put(procs[1], "key", "after")
		c.wantValue(procs[0], "key", "after")
	})
}
