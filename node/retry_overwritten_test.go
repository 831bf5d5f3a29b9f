package node_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// After a failover, a key is read and written through a journal. The retry of an earlier put may be acknowledged only
// if that read has seen the put.
func TestRetryOfAPutAfterAReadModifyWrite(t *testing.T) {
	const key = "{t}k"
	updates := map[string]func(r *programRing, via *process){
		"program": func(r *programRing, via *process) { r.wantRun(via, "push {t}k x; push {t}other x", "") },
		"transaction": func(r *programRing, via *process) {
			read := r.do(via, node.Op{Kind: node.OpGet, Key: []byte(key)})
			write := putOp(key, string(read.Value)+" x")
			write.If, write.Version = node.IfVersion, read.Version
			txn, err := node.Txn([]node.Op{write, putOp("{t}other", "x")})
			if err != nil {
				r.t.Fatal(err)
			}
			txn.Request = node.RequestID{2, byte(len(read.Value))}
			r.do(via, txn)
		},
	}
	put := putOp(key, "put")
	put.Request = node.RequestID{1}
	retry := func(r *programRing, via *process, began time.Time) error {
		op := put
		op.Again(time.Since(began))
		_, err := via.Do(r.t.Context(), op)
		return err
	}
	for name, update := range updates {
		t.Run(name+" after a committed put", func(t *testing.T) {
			inProgramRing(t, ring.BySlot, func(r *programRing) {
				owner, other := r.roles(key)
				began := time.Now()
				r.do(owner, put)
				r.kill(owner)
				time.Sleep(15 * time.Second)
				update(r, other)
				if err := retry(r, other, began); err != nil {
					r.t.Error(err)
				}
				r.wantValue(other, key, "put x")
			})
		})
		t.Run(name+" after an overwritten put", func(t *testing.T) {
			inProgramRing(t, ring.BySlot, func(r *programRing) {
				owner, other := r.roles(key)
				began := time.Now()
				r.do(owner, put)
				r.kill(owner)
				time.Sleep(15 * time.Second)
				r.put(other, key, "later")
				update(r, other)
				if err := retry(r, other, began); err != nil {
					r.t.Error(err)
				}
				r.wantValue(other, key, "later x")
			})
		})
		t.Run(name+" after a discarded put", func(t *testing.T) {
			inProgramRing(t, ring.BySlot, func(r *programRing) {
				owner, other := r.roles(key)
				partition := func(fault error) {
					for _, p := range r.all() {
						r.setFault(owner.addr+">"+p.addr, fault)
						r.setFault(p.addr+">"+owner.addr, fault)
					}
				}
				r.put(owner, key, "old")
				time.Sleep(time.Second)
				partition(errSilent)
				began := time.Now()
				ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
				defer cancel()
				if _, err := owner.Do(ctx, put); !errors.Is(err, node.ErrUnknown) {
					r.t.Fatalf("the put without a quorum returned %v", err)
				}
				time.Sleep(15 * time.Second)
				update(r, other)
				partition(nil)
				r.converge(time.Minute)
				update(r, owner)
				if err := retry(r, owner, began); !errors.Is(err, node.ErrUnknown) {
					r.t.Errorf("the retry returned %v, want an unknown outcome", err)
				}
				r.wantValue(other, key, "old x x")
			})
		})
	}
}
