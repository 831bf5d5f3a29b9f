package node_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// For any N, W and R, and for any latencies, every put and get succeeds in a stable ring, and a get returns the latest
// put.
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

// calmReads puts keys and reads each of them, in a ring that has more servers than a key has replicas.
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
		time.Sleep(3 * time.Second) // so that the reads do not closely follow the owners' writes
		for i := range procs {
			c.wantValue(procs[(i+round)%len(procs)], fmt.Sprint("key", i), fmt.Sprint("round ", round))
		}
	}
}

// While some servers refuse or ignore RPCs, each read of a batch is answered exactly once. It gets the correct value,
// an error that names what is missing, or an error that reports an election. The owner keeps serving reads and writes
// at level one, and the other replicas get those writes when they return.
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
				// A node without a quorum keeps attempting elections, so one may be running now. It must end soon.
				reportsElection := func(o outcome) bool { return errors.Is(o.Err, node.ErrSuperseded) }
				for waited := time.Duration(0); ; waited += 100 * time.Millisecond {
					read(true)
					answers := c.batch(owner, gets(keys))
					if !slices.ContainsFunc(answers, reportsElection) {
						break
					}
					if waited >= time.Second {
						c.t.Fatalf("%d processes %v: reads still report an election after %v", missing, fault, waited)
					}
					time.Sleep(100 * time.Millisecond)
				}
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

// By default, a write is acknowledged when a majority of the replicas has stored it. If a quorum is configured, that
// quorum applies.
func TestQuorumsOfMoreReplicas(t *testing.T) {
	for _, q := range []struct{ replicas, write, acks int }{{1, 0, 1}, {2, 0, 2}, {3, 0, 2}, {4, 0, 3}, {5, 0, 3}, {5, 4, 4}, {5, 2, 1}} {
		cfg := node.DefaultConfig()
		cfg.Replicas, cfg.WriteQuorum = q.replicas, q.write
		inCluster(t, uint64(10*q.replicas+q.write), cfg, func(c *cluster) {
			procs := c.bootstrap(6, 1)
			c.converge(time.Minute)
			key := c.ownKeys(procs[0], 1)[0]
			for i, p := range procs[1:] {
				c.setFar(p.addr, time.Duration(i+1)*50*time.Millisecond) // different latencies, so that only the required replicas respond in time
			}
			if r := c.do(procs[0], put(key, "value", node.Always)); r.Acks != q.acks {
				t.Errorf("%+v: acknowledged by %d", q, r.Acks)
			}
		})
	}
}

// A ring with fewer servers than Config.Replicas is available as long as a majority of its servers is up.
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
