package node_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// The free space, in MiB, that is enough for none or for one of the transactions of inDiskRing.
const roomForNone, roomForOne = 66, 80

// inDiskRing runs f with three servers on gauged stores. Every program writes 3 MB to the keys of its tag.
func inDiskRing(t *testing.T, f func(r *programRing, procs []*process)) {
	cfg := node.DefaultConfig()
	cfg.MaxValueBytes = node.LongestValue // The check must also cover a journal that would fit in one record.
	inCluster(t, 75, cfg, func(c *cluster) {
		procs := c.withGauges(3, ring.BySlot)
		for _, p := range procs {
			p.SetRunner(func(tag node.Tag, programs [][]byte) (node.Batch, error) {
				b, err := runLists(tag, programs)
				for i := range b.Writes {
					b.Writes[i].Value = []byte(strings.Repeat("v", 1e6))
				}
				return b, err
			}, nil)
		}
		f(&programRing{cluster: c, sender: node.NewSender(1)}, procs)
	})
}

// admits runs a large transaction, and reports whether it has committed. Otherwise it must have had no effect.
func (r *programRing) admits(via *process, tag string) bool {
	r.t.Helper()
	_, err := via.Do(r.t.Context(), r.begin(largeProgram(tag)))
	if err != nil && (!errors.Is(err, node.ErrStoreFull) || errors.Is(err, node.ErrUnknown)) {
		r.t.Errorf("got %v, want success or a full store", err)
	}
	got, readErr := via.Do(r.t.Context(), node.Op{Kind: node.OpGet, Key: []byte(tag + "0")})
	if readErr != nil || got.Found != (err == nil) {
		r.t.Errorf("after the outcome %v, the key exists: %v, %v", err, got.Found, readErr)
	}
	return err == nil
}

// A large transaction needs room on the disk of every replica that responds, and releases its claim on that room.
func TestLargeTransactionNeedsDiskSpace(t *testing.T) {
	inDiskRing(t, func(r *programRing, procs []*process) {
		owner, other := r.roles("{t}")
		for _, p := range procs {
			setFree(roomForNone, p)
			if r.admits(owner, "{t}") {
				r.t.Fatalf("the transaction was admitted although %s has no room", p.addr)
			}
			if n := p.store.Stats().Records; n > 0 {
				r.t.Errorf("the rejected transaction has left %d records", n)
			}
			setFree(roomForOne, p)
		}
		for _, fault := range []error{nil, errSilent} {
			r.setFault(other.addr, fault)
			began := time.Now()
			if admitted := r.admits(owner, "{t}"); !admitted || time.Since(began) >= r.cfg.ReplicaTimeout {
				r.t.Errorf("with room, and the fault %v: admitted is %v after %v", fault, admitted, time.Since(began))
			}
		}
	})
}

func TestDiskFillsDuringStaging(t *testing.T) {
	inDiskRing(t, func(r *programRing, _ []*process) {
		owner, _ := r.roles("{t}")
		time.AfterFunc(3*delay/2, func() { setFree(roomForNone, owner) })
		if r.admits(owner, "{t}") {
			r.t.Error("the transaction has committed although its keys do not fit")
		}
	})
}

// The transactions of different owners write to the same disks.
func TestLargeTransactionsShareTheDisk(t *testing.T) {
	inDiskRing(t, func(r *programRing, procs []*process) {
		first, _ := r.roles("{t}")
		second, tag := first, ""
		for i := 0; second == first; i++ {
			tag = fmt.Sprintf("{%d}", i)
			second, _ = r.roles(tag)
		}
		setFree(roomForOne, procs...)
		var running sync.WaitGroup
		running.Go(func() {
			if !r.admits(first, "{t}") {
				r.t.Error("the first transaction was rejected")
			}
		})
		time.Sleep(3 * delay / 2)
		if r.admits(second, tag) {
			r.t.Error("the second transaction was admitted too")
		}
		running.Wait()
	})
}

// Short keys take many times more space in a store than in a journal.
func TestManySmallKeysNeedDiskSpace(t *testing.T) {
	inDiskRing(t, func(r *programRing, procs []*process) {
		owner, _ := r.roles("{t}")
		owner.SetRunner(func(tag node.Tag, _ [][]byte) (node.Batch, error) {
			b := node.Batch{Replies: []node.Reply{{Wrote: true}}}
			for i := range 6000 {
				put := putOp(fmt.Sprint("{t}", i), "v")
				if _, err := tag.Get(put.Key); err != nil {
					return b, err
				}
				b.Writes = append(b.Writes, put)
			}
			return b, nil
		}, nil)
		for _, free := range []int64{roomForNone, roomForOne} {
			setFree(free, procs...)
			if got, want := r.admits(owner, "{t}"), free == roomForOne; got != want {
				r.t.Errorf("with %d MiB free, admitted is %v, want %v", free, got, want)
			}
		}
	})
}
