package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

func tagged(r *node.Record) bool { return len(ring.Tag(r.Key)) < len(r.Key) }

// Linked records come from the owner's backup, or else from a majority that followed one owner. Other records get their
// newest version. In each case below, server i has version i+1 of a shared record and a record that only it has.
func TestRestoreChoosesSources(t *testing.T) {
	const none = -1
	type followed struct{ owner, epoch int } // owner 3 is a server whose backup is missing
	for _, c := range []struct {
		name      string
		followed  [3]followed
		confirmed bool
		sources   []int
	}{
		{"the owner has the oldest records", [3]followed{{0, 1}, {0, 1}, {0, 1}}, true, []int{0}},
		{"the newer of two owners", [3]followed{{0, 1}, {1, 2}, {none, 0}}, true, []int{1}},
		{"an owner that was replaced", [3]followed{{0, 1}, {3, 2}, {3, 2}}, true, []int{0}},
		{"an unconfirmed owner", [3]followed{{0, 1}, {0, 1}, {none, 0}}, false, []int{0}},
		{"an unconfirmed owner that was replaced", [3]followed{{0, 1}, {3, 2}, {3, 2}}, false, []int{1, 2}},
		{"an unconfirmed owner that was elected again", [3]followed{{0, 1}, {0, 3}, {none, 0}}, false, []int{0, 1, 2}},
		{"a majority without its owner", [3]followed{{3, 1}, {3, 1}, {3, 2}}, true, []int{0, 1}},
		{"no majority", [3]followed{{3, 1}, {none, 0}, {3, 2}}, true, []int{0, 1, 2}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inheritance(t, 1, 3, 0, func(hs *heirs) {
				now := uint64(time.Now().UnixMilli()) << 16
				for i, h := range hs.all {
					for _, key := range []string{"plain", "{tag}shared", fmt.Sprint("plain", i), fmt.Sprint("{tag}", i)} {
						hs.must(h.store.Apply([]node.Record{{
							Place: ring.Hash([]byte(key)), Key: []byte(key), Value: fmt.Append(nil, i), Version: node.Version{Time: now + uint64(i), Origin: 1},
						}}))
					}
					h.joiner.Legacy.Linked, h.joiner.Legacy.Confirmed = tagged, c.confirmed
					if f := c.followed[i]; f.owner != none {
						by := node.Ballot{Epoch: uint64(f.epoch), Owner: ring.ID{1}}
						if f.owner < len(hs.all) {
							by.Owner = hs.all[f.owner].id.Node(0)
						}
						h.joiner.Legacy.Followed = []node.OwnedRange{{By: by, Arc: ring.FullArc()}}
					}
				}
				hs.found()
				want := map[string]string{"plain": "2", "{tag}shared": fmt.Sprint(slices.Max(c.sources))}
				for i := range hs.all {
					want[fmt.Sprint("plain", i)], want[fmt.Sprint("{tag}", i)] = fmt.Sprint(i), ""
					if slices.Contains(c.sources, i) {
						want[fmt.Sprint("{tag}", i)] = fmt.Sprint(i)
					}
				}
				for key, value := range want {
					for i, h := range hs.all {
						if r, _, err := h.store.Get([]byte(key)); err != nil || string(r.Value) != value {
							t.Errorf("server %d has %s = %q, %v; want %q", i, key, r.Value, err, value)
						}
					}
				}
			})
		})
	}
}

// copyable is a store that can be copied atomically while it is in use.
type copyable struct {
	node.Store
	mu sync.RWMutex
}

func (c *copyable) Apply(records []node.Record) ([]node.Version, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.Store.Apply(records)
}

func (c *copyable) Replace(records []node.Record, stored []node.Version) ([]bool, error) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.Store.Replace(records, stored)
}

// image is a backup of a copyable store.
type image struct {
	disk     node.Store
	followed []node.OwnedRange
}

func (c *copyable) copyTo(to *image) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	*to = image{disk: store.NewMemory()}
	promises, err := c.Deeds()
	for _, d := range promises {
		if !d.Filled.IsZero() && d.Filled == d.Promised {
			to.followed = append(to.followed, node.OwnedRange{By: d.Filled, Arc: d.Arc})
		}
	}
	entries, listed := c.List(ring.FullArc(), node.Cursor{}, 1<<20)
	for _, e := range entries {
		r, _, got := c.GetAt(e.Place, e.Key)
		_, put := to.disk.Apply([]node.Record{r})
		err = errors.Join(err, got, put)
	}
	return errors.Join(err, listed)
}

// A client writes the keys {t}0, {t}1, ... of each tag in turn, with increasing numbers. At every moment, the numbers
// of a tag are therefore consecutive. They must also be consecutive after a restore, although one server had just
// missed writes when its backup was requested. No write that was acknowledged before the first backup may be lost.
func TestBackupUnderLoadIsConsistent(t *testing.T) {
	seeds := testtier.Pick[uint64](2, 4)
	if testtier.Long() {
		seeds = 20
	}
	for seed := range seeds {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			travel(t, seed, node.DefaultConfig(), func(ts *travelers) { backUpAndRestore(ts, seed%2 == 0) })
		})
	}
}

func backUpAndRestore(ts *travelers, restart bool) {
	const tags, keys = 12, 16
	t := ts.t
	keyOf := func(tag, n int) []byte { return fmt.Appendf(nil, "{%d}%d", tag, n%keys) }
	var servers []*process
	for range 3 {
		p := ts.start(2)
		p.rt.Close()
		servers = append(servers, ts.restart(p.id, p.addr, &copyable{Store: store.NewMemory()}))
		servers[len(servers)-1].SetPlacement(ring.BySlot)
	}
	ts.assemble(servers)
	ts.converge(time.Minute)

	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var mu sync.Mutex
	var acknowledged [tags]int
	via := servers[0]
	for tag := range tags {
		clients.Go(func() {
			for n := 0; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				attempt, cancel := context.WithTimeout(ctx, time.Second)
				_, err := via.Do(attempt, node.Op{Kind: node.OpPut, Key: keyOf(tag, n), Value: fmt.Append(nil, n)})
				if cancel(); err == nil {
					mu.Lock()
					acknowledged[tag], n = n, n+1
					mu.Unlock()
				}
			}
		})
	}
	time.Sleep(3 * time.Second)
	mu.Lock()
	before := acknowledged
	mu.Unlock()
	images := make([]image, len(servers))
	backUp := func(i int) {
		take := func() error { return servers[i].store.(*copyable).copyTo(&images[i]) }
		if err := servers[i].Backup(ctx, time.Minute, take, func() error { return nil }); err != nil {
			t.Errorf("backup of server %d: %v", i, err)
		}
	}
	backUp(0)
	backUp(1)
	if p := servers[2]; restart {
		ts.kill(p)
		time.Sleep(6 * time.Second)
		p.id.Incarnation++
		servers[2] = ts.restart(p.id, p.addr, p.store)
		servers[2].SetPlacement(ring.BySlot)
		if err := servers[2].Join(ctx, []string{via.addr}); err != nil {
			t.Error(err)
		}
	} else {
		ts.setFault(p.addr, errSilent)
		time.Sleep(6 * time.Second)
		ts.setFault(p.addr, nil)
	}
	time.Sleep(time.Duration(ts.rng.Int64N(int64(300 * time.Millisecond))))
	backUp(2)
	stop()
	clients.Wait()
	if t.Failed() {
		return
	}

	hs := &heirs{travelers: ts}
	for _, p := range servers {
		ts.kill(p)
	}
	for i, p := range servers {
		p.id.Incarnation++
		h := hs.start(p.id, p.addr, images[i].disk, &logbook{peers: []string{servers[(i+1)%3].addr, servers[(i+2)%3].addr}})
		h.SetPlacement(ring.BySlot)
		h.joiner.Legacy.Followed, h.joiner.Legacy.Linked = images[i].followed, tagged
		h.joiner.Legacy.Confirmed = true
		h.joiner.Legacy.Merged = func(arcs []ring.Arc) { t.Errorf("no backup of the owner of %v", arcs) }
		hs.all = append(hs.all, h)
	}
	hs.found()
	hs.converge(time.Minute)
	for tag := range tags {
		var numbers []int
		for n := range keys {
			if r := hs.do(hs.all[0].process, node.Op{Kind: node.OpGet, Key: keyOf(tag, n)}); r.Found {
				number, _ := strconv.Atoi(string(r.Value))
				numbers = append(numbers, number)
			}
		}
		slices.Sort(numbers)
		if last := len(numbers) - 1; last < 0 || numbers[last]-numbers[0] != last || numbers[last] < before[tag] {
			t.Errorf("tag %d has %v, want consecutive numbers up to at least %d", tag, numbers, before[tag])
		}
	}
}

// A ring without a quorum can still be backed up, with a warning.
func TestBackupWithoutQuorum(t *testing.T) {
	inCluster(t, 1, node.DefaultConfig(), func(c *cluster) {
		servers := c.bootstrap(3, 2)
		c.converge(time.Minute)
		c.kill(servers[1])
		c.kill(servers[2])
		snapshots := 0
		err := servers[0].Backup(c.t.Context(), 10*time.Second, func() error { snapshots++; return nil }, func() error { snapshots--; return nil })
		if !errors.Is(err, node.ErrNotCaughtUp) || snapshots != 1 {
			t.Errorf("got %d snapshots and %v, want 1 and %v", snapshots, err, node.ErrNotCaughtUp)
		}
	})
}
