package program

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

const (
	// maxMemoryWait limits how long a program waits for memory. Its sender may then try again.
	maxMemoryWait = 500 * time.Millisecond
	// maxUnclaimed limits how long memory stays reserved for a program whose tag is stuck.
	maxUnclaimed = 2 * time.Second
)

// reservation is the memory for which a program waits without holding its tag. If the runner's error is a
// *reservation, the owner calls Wait, and later passes the program first again. In the end it calls Release.
type reservation struct {
	scope    *quota.Scope
	shortage error
	patience time.Duration // what is left of maxMemoryWait
	granted  bool
	taken    atomic.Bool // by a batch or by Release, which then settles the account of scope
}

func (r *reservation) Error() string { return r.shortage.Error() }

func (r *reservation) await() {
	began := time.Now()
	ctx, cancel := context.WithTimeout(r.scope.Account().Context(), r.patience)
	defer cancel()
	r.granted = quota.Await(ctx, r.shortage)
	r.patience -= time.Since(began)
}

// Wait returns when the memory is reserved, or when the program has waited for too long.
func (r *reservation) Wait() {
	r.await()
	if r.granted {
		time.AfterFunc(maxUnclaimed, r.Release)
	} else {
		r.Release()
	}
}

// Release frees the memory, unless a batch has taken it.
func (r *reservation) Release() {
	taken := r.taken.Swap(true)
	if !taken {
		r.scope.Account().Settle(0)
	}
}

// runCharged is like run, but charges the runner's pool, if there is one. If the pool is short of memory, it asks the
// owner to park the first program. If owner is nil, it waits itself.
func (b *batch) runCharged(owner contract.OwnerTag, programs [][]byte) (done node.Batch, err error) {
	if b.scope == nil {
		return b.run(programs)
	}
	patience := maxMemoryWait
	if owner != nil {
		if r, waited := errors.AsType[*reservation](owner.Reservation()); waited {
			if !r.granted {
				return refuse(r.shortage), nil
			}
			patience = r.patience
			if taken := r.taken.Swap(true); !taken {
				b.scope = r.scope
			}
		}
	}
	b.settles = true
	b.charge(b.scope, b.scope)
	defer func() {
		if done.Done == nil {
			b.settle()
		}
	}()
	for {
		if done, err = b.run(programs); !quota.Refused(err) {
			return done, err
		}
		r := &reservation{scope: b.scope, shortage: err, patience: patience}
		if owner != nil && quota.Short(err) {
			b.settles = false // the account keeps its place in the pool, and the batch is not reused
			return node.Batch{}, r
		}
		r.await()
		if !r.granted {
			return refuse(err), nil
		}
		patience = r.patience
		b.restart()
	}
}

// refuse returns the batch in which the first program fails for lack of memory.
func refuse(cause error) node.Batch {
	return node.Batch{Replies: []node.Reply{{Value: encodeFailure(cause)}}}
}
