package node_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
)

// A server that restarts with its data receives only the records that it has missed.
func TestRestartCostsTheDifference(t *testing.T) {
	for _, grace := range testtier.Pick([]time.Duration{10 * time.Minute}, []time.Duration{0, 10 * time.Minute}) {
		t.Run(grace.String(), func(t *testing.T) { restartsCheaply(t, grace, (*cluster).kill) })
	}
	t.Run("in order", func(t *testing.T) {
		testtier.FullOnly(t)
		restartsCheaply(t, 10*time.Minute, func(c *cluster, p *process) {
			if err := p.StepAside(c.t.Context()); err != nil {
				c.t.Error(err)
			}
			c.kill(p)
		})
	})
}

// restartsCheaply stops a server for 20 s. The server reports far more data than could be copied in that time. With a
// grace period, only new records are sent while it is down. Without one, the other servers have replaced it by the time
// it returns.
func restartsCheaply(t *testing.T, grace time.Duration, end func(*cluster, *process)) {
	cfg := node.DefaultConfig()
	cfg.Grace = grace
	inCluster(t, 7, cfg, func(c *cluster) {
		c.stored = 1 << 30
		procs := c.bootstrap(5, 4)
		c.converge(30 * time.Second)
		var records []node.Record
		for i := range testtier.Pick(10_000, 20_000) {
			v := node.Version{Time: uint64(time.Now().UnixMilli()) << 16, Origin: uint64(i + 1)}
			records = append(records, node.Record{Key: fmt.Append(nil, "key", i), Value: []byte("value"), Version: v})
		}
		for _, p := range procs { // each server gets all records, and the sweep drops those of other servers, so nothing is sent
			if _, err := p.disk().Apply(records); err != nil {
				c.t.Fatal(err)
			}
		}
		keys := make([][]byte, len(records))
		for i := range records {
			keys[i] = records[i].Key
		}
		c.copies(5*time.Minute, keys)
		gone := procs[2]
		stored := int(gone.store.Stats().Records)
		c.clearMoved()
		end(c, gone)
		time.Sleep(10 * time.Second)
		missed := 0
		for i := range 50 {
			key := fmt.Sprint("key", 100*i)
			if v, err := gone.disk().Version([]byte(key)); err != nil {
				c.t.Fatal(err)
			} else if !v.IsZero() {
				missed++
			}
			c.put(procs[0], key, "written meanwhile")
		}
		time.Sleep(10 * time.Second)
		c.wantValue(procs[0], "key0", "written meanwhile")
		c.wantValue(procs[0], "key7", "value")
		moved := 0
		c.mu.Lock()
		for _, n := range c.moved {
			moved += n
		}
		c.mu.Unlock()
		if few := moved < stored/20; few != (grace > 0) {
			c.t.Errorf("%d records were moved while a process was away that has %d, grace %v", moved, stored, grace)
		}
		c.clearMoved()
		back := c.restart(gone.id, gone.addr, gone.store)
		if err := back.Join(c.t.Context(), []string{procs[0].addr}); err != nil {
			c.t.Fatal(err)
		}
		c.converge(time.Minute)
		c.copies(5*time.Minute, keys)
		c.mu.Lock()
		defer c.mu.Unlock()
		if n := c.moved[gone.addr]; missed == 0 || n < missed || n > stored/50 {
			c.t.Errorf("%d records came to a process that has %d and missed %d", n, stored, missed)
		}
		for _, p := range procs {
			if n := c.moved[p.addr]; p != gone && n > stored/50 {
				c.t.Errorf("%d records went to %s, which missed none", n, p.addr)
			}
		}
		c.t.Logf("%d stored, %d missed, moved: %v", stored, missed, c.moved)
	})
}

// A replica that is down is replaced after the time that copying its data would take, and after Config.Grace at the
// latest.
func TestGraceEnds(t *testing.T) {
	tests := []struct {
		stored int64
		most   time.Duration
		kept   time.Duration // how long the replica stays in its replica sets
	}{
		{stored: 20 << 10, most: 2 * time.Minute, kept: 3 * time.Second},
		{stored: 480 << 20, most: 2 * time.Minute, kept: time.Minute},
		{stored: 1 << 40, most: 2 * time.Minute, kept: 2 * time.Minute},
		{stored: 480 << 20, most: 10 * time.Second, kept: 10 * time.Second},
	}
	for _, test := range testtier.Pick(tests[3:], tests) {
		cfg := node.DefaultConfig()
		cfg.Grace = test.most
		t.Run(fmt.Sprintf("%d KiB, %v", test.stored>>10, test.most), func(t *testing.T) {
			inCluster(t, 8, cfg, func(c *cluster) {
				c.stored = test.stored
				procs := c.bootstrap(6, 2)
				c.converge(30 * time.Second)
				keys := c.putMany(300)
				c.copies(time.Minute, keys)
				c.kill(procs[3])
				time.Sleep(test.kept * 9 / 10)
				if incomplete := c.copied(keys); incomplete == nil {
					c.t.Errorf("all copies were made again before %v were over", test.kept)
				}
				c.wantAll(keys)
				c.copies(test.kept/10+10*time.Second, keys)
				c.converge(time.Minute)
			})
		})
	}
}
