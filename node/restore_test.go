package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/ring"
)

// heirs are servers whose disks have records but no promises, as after a restore.
type heirs struct {
	*travelers
	all []*heir

	mu    sync.Mutex
	steps int                     // number of steps so far; see heir.write
	at    func(step int, h *heir) // called before and after each write to a disk; may be nil
}

type heir struct {
	*traveler
	all  *heirs
	disk node.Store
	dead *atomic.Bool // the server has crashed, and writes nothing more
	life context.Context
	end  context.CancelFunc
}

var (
	oldRing = node.ClusterID{7}
	errDead = errors.New("the process is dead")
)

// inheritance gives n servers the records of an old ring. The newest version of each key is on two servers, regardless
// of their ring positions, and an older version is on a third.
func inheritance(t *testing.T, seed uint64, n, keys int, f func(hs *heirs)) {
	travel(t, seed, node.DefaultConfig(), func(ts *travelers) {
		hs := &heirs{travelers: ts}
		for range n {
			p := ts.start(2)
			p.rt.Close() // the server is started again below, with a disk that can fail
			hs.all = append(hs.all, hs.start(p.id, p.addr, store.NewMemory(), new(logbook)))
		}
		now := uint64(time.Now().UnixMilli()) << 16
		for i := range keys {
			key := fmt.Append(nil, "key", i)
			r := node.Record{Place: ring.Hash(key), Key: key, Value: []byte("old"), Version: node.Version{Time: now - 1, Origin: 1}}
			newest := r
			newest.Value, newest.Version.Time = fmt.Append(nil, "value of key", i), now
			if i%10 == 9 {
				newest.Value, newest.Tombstone = nil, true
			}
			for at, h := range hs.all {
				switch (at + i) % n {
				case 0, 1:
					hs.must(h.store.Apply([]node.Record{newest}))
				case 2:
					hs.must(h.store.Apply([]node.Record{r}))
				}
			}
		}
		for i, h := range hs.all {
			if next := hs.all[(i+1)%n]; next != h { // that server does not remember this one
				h.peers = []string{next.addr}
			}
			h.joiner.Legacy.Peers = h.peers
		}
		f(hs)
	})
}

func (hs *heirs) must(_ []node.Version, err error) {
	hs.t.Helper()
	if err != nil {
		hs.t.Fatal(err)
	}
}

// start starts a server with the disk of an earlier run.
func (hs *heirs) start(id node.Identity, addr string, disk node.Store, notes *logbook) *heir {
	h := &heir{all: hs, disk: disk, dead: new(atomic.Bool)}
	h.life, h.end = context.WithTimeout(hs.t.Context(), time.Minute)
	h.traveler = hs.add(hs.restart(id, addr, mortal{disk, h}), notes, nil)
	h.joiner.Around = h
	if !h.cluster.IsZero() {
		h.assembly = node.FoundedWith(h.founders, oldRing)
		return h
	}
	h.assembly = nil
	h.joiner.Legacy = &node.Legacy{Cluster: oldRing, Peers: slices.Clone(h.peers), Founders: h.founders, Note: func(peers []string) error {
		return h.write(func() error { h.SetPeers(peers); return nil })
	}}
	return h
}

// SetFounders implements node.Surroundings.
func (h *heir) SetFounders(base []node.Candidate) error {
	return h.write(func() error { return h.traveler.SetFounders(base) })
}

// SetCluster implements node.Surroundings.
func (h *heir) SetCluster(id node.ClusterID, others []string) error {
	return h.write(func() error { return h.traveler.SetCluster(id, others) })
}

// write runs a write to the disk. The server may crash just before or just after it.
func (h *heir) write(f func() error) error {
	h.step()
	if h.dead.Load() {
		return errDead
	}
	err := f()
	h.step()
	if h.dead.Load() {
		return errDead
	}
	return err
}

// watch sets the function that is called at each step.
func (hs *heirs) watch(f func(step int, h *heir)) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	hs.at = f
}

func (h *heir) step() {
	h.all.mu.Lock()
	defer h.all.mu.Unlock()
	if h.all.at != nil && !h.dead.Load() {
		h.all.at(h.all.steps, h)
	}
	h.all.steps++
}

// mortal is a store in which the server may also crash at each change of its promises.
type mortal struct {
	node.Store
	h *heir
}

func (m mortal) SetBirth(birth uint64) error {
	return m.h.write(func() error { return m.Store.SetBirth(birth) })
}

func (m mortal) SetDeeds(gone []ring.ID, promises []node.Promise) error {
	return m.h.write(func() error { return m.Store.SetDeeds(gone, promises) })
}

// found re-creates the ring with all servers.
func (hs *heirs) found() {
	hs.t.Helper()
	for range 2 { // the second round restarts a server that has crashed after entering the ring
		var tasks sync.WaitGroup
		errs := make([]error, len(hs.all))
		for i := range hs.all {
			tasks.Go(func() { errs[i] = hs.enterAt(i) })
		}
		tasks.Wait()
		if err := errors.Join(errs...); err != nil {
			hs.t.Fatal(err)
		}
	}
}

// enterAt makes a server enter its ring, unless it is already a member. Whenever the server crashes in the process, it
// is restarted two seconds later.
func (hs *heirs) enterAt(i int) error {
	for {
		h := hs.all[i]
		if h.dead.Load() {
			hs.kill(h.process)
			time.Sleep(2 * time.Second)
			id := h.id
			id.Incarnation++
			h = hs.start(id, h.addr, h.disk, h.logbook)
			hs.all[i] = h
		} else if h.Ready() {
			return nil
		}
		if err := h.joiner.Enter(h.life); !h.dead.Load() {
			h.joiner.Remember()
			return err
		}
	}
}

// check verifies that the servers form one ring, and that every key has its newest value.
func (hs *heirs) check(keys int) {
	hs.t.Helper()
	hs.converge(time.Minute)
	for _, h := range hs.all {
		if h.cluster != hs.all[0].cluster || h.cluster == oldRing || h.cluster.IsZero() {
			hs.t.Errorf("%s belongs to cluster %v, %s to %v", h.addr, h.cluster, hs.all[0].addr, hs.all[0].cluster)
		}
	}
	for i := range keys {
		want, key := fmt.Sprint("value of key", i), fmt.Sprint("key", i)
		r := hs.do(hs.all[i%len(hs.all)].process, node.Op{Kind: node.OpGet, Key: []byte(key)})
		if i%10 == 9 {
			want = ""
		}
		if string(r.Value) != want || r.Found != (want != "") {
			hs.t.Errorf("%s has %q (%v), want %q", key, r.Value, r.Found, want)
		}
	}
	hs.put(hs.all[0].process, "new", "value")
}

// Servers that have the records of a ring but no promises re-create the ring once all of them are present. Each key
// gets its newest version, whichever server had it.
func TestFoundAnew(t *testing.T) {
	for _, n := range []int{1, 2, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			inheritance(t, 1, n, 100, func(hs *heirs) {
				hs.found()
				hs.check(100)
			})
		})
	}
}

// All machines of a ring are lost, and its servers are restored on other machines. They wait for each other, and not
// for the old addresses, even if one of those addresses now belongs to another of the servers.
func TestFoundAnewElsewhere(t *testing.T) {
	for _, absent := range []int{0, 1} {
		t.Run(fmt.Sprint("absent ", absent), func(t *testing.T) {
			inheritance(t, 1, 3, 50, func(hs *heirs) {
				was := []string{hs.all[1].addr, "lost one", "lost two"}
				for i, h := range hs.all {
					h.joiner.Legacy.WasAt = was[i]
					h.joiner.Legacy.Peers = slices.Delete(slices.Clone(was), i, i+1)
					h.peers, h.joiner.Seeds = nil, []string{hs.all[0].addr}
				}
				hs.all = hs.all[absent:]
				if absent == 0 {
					hs.found()
					hs.check(50)
					return
				}
				for i, h := range hs.all { // the first server has not been restored yet, and the second has its old address
					if err := h.joiner.Enter(h.life); !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("process %d went on without the one that is missed: %v", i, err)
					}
				}
			})
		})
	}
}

// Whether one server or all of them crash, and at whichever step, all servers eventually re-create the same ring.
func TestFoundAnewThroughKills(t *testing.T) {
	const n = 3
	for _, all := range []bool{false, true} {
		reached := true
		for k := 0; reached; k += testtier.Pick(5, 1) {
			t.Run(fmt.Sprintf("all %v, step %d", all, k), func(t *testing.T) {
				inheritance(t, uint64(k), n, 20, func(hs *heirs) {
					reached = false
					hs.watch(func(step int, h *heir) {
						if step != k {
							return
						}
						reached = true
						for _, other := range hs.all {
							if other == h || all {
								other.dead.Store(true)
								other.end()
							}
						}
					})
					hs.found()
					hs.watch(nil)
					hs.check(20)
				})
			})
		}
	}
}

// If all servers are present but one has lost its disk, the others re-create the ring without that disk. The empty
// server joins them and does not start another ring, whether it was configured to bootstrap or to join.
func TestFoundAnewWithoutADisk(t *testing.T) {
	for _, expect := range []int{0, 3} {
		t.Run(fmt.Sprint("expect ", expect), func(t *testing.T) {
			inheritance(t, 1, 3, 50, func(hs *heirs) {
				lost := hs.all[2]
				hs.kill(lost.process)
				id := node.Identity{Process: [16]byte{9}, VNodes: 2}
				fresh := hs.add(hs.restart(id, lost.addr, store.NewMemory()), new(logbook), []string{hs.all[0].addr, hs.all[1].addr})
				hs.all = hs.all[:2]
				for _, h := range hs.all {
					h.joiner.Expect = expect
					h.life, h.end = context.WithTimeout(hs.t.Context(), 5*time.Minute) // more than Config.Grace
				}
				fresh.joiner.Expect = expect
				joined := make(chan error, 1)
				go func() { joined <- fresh.joiner.Enter(hs.all[0].life) }()
				hs.found()
				if err := <-joined; err != nil {
					t.Fatal(err)
				}
				hs.check(50)
			})
		})
	}
}
