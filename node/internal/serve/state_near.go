package serve

import (
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// nearBatch is a set of near reads that share their messages.
type nearBatch struct {
	server   *Server
	ctx      context.Context
	ops      []kv.Op
	answer   func(i int, r kv.Result, err error)
	fallBack func(indexes []int) // must not block
	sampled  env.Stamp           // see Env.Sample
	budget   readBudget          // for the values in the local store
	repeated bool                // the reads have waited for memory once; see postpone
	dropping bool                // an earlier read of the batch will wait for memory

	// mu guards the fields below once the first RPC has been sent. A decided read no longer changes.
	mu        sync.Mutex
	reads     []nearRead
	undecided int
	inFlight  int // calls whose responses have not been handled
	closed    bool
	heldBytes int // bytes that the batch's values take up in Server.largeReads
	unused    int // the part of heldBytes that was reserved before the batch began, and that no value uses yet
	overdraft int // how much its values may take beyond that reservation, even if the limit has been reached
}

// count records a peer's response, and returns the reads that it decides. The result reuses the memory of c.reads.
func (b *nearBatch) count(c *nearCall, found []kv.Found) (agreed []*nearRead, disputed []int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	agreed = c.reads[:0]
	for i, r := range c.reads {
		if r.decided {
			continue
		}
		counted := false
		if i < len(found) { // a response with large values may omit the last keys
			counted = b.vote(r, &c.wants[i], &found[i])
		}
		switch {
		case !counted:
			disputed = append(disputed, r.index)
		case r.hasRecord && (r.votes >= b.server.readQuorum(&b.ops[r.index], found[i].Members) || mutant.NearMinority.On()):
			agreed = append(agreed, r)
		default:
			continue
		}
		r.decided = true
		b.undecided--
	}
	return agreed, disputed
}

// planRest returns calls to all replicas that the undecided reads have not asked yet.
func (b *nearBatch) planRest() (calls []nearCall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := range b.reads {
		r := &b.reads[i]
		for m := 0; m < len(r.group) && !r.decided; m++ {
			if r.asked&(1<<m) == 0 {
				at := callTo(&calls, &r.group[m])
				b.add(&calls[at], r, m, !r.hasRecord)
			}
		}
	}
	b.inFlight += len(calls)
	return calls
}

// endCall records that the response to a call has been handled.
func (b *nearBatch) endCall() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inFlight--
	b.recycle()
}

// recycle frees the reads once nothing can use them any more. The caller holds the lock.
func (b *nearBatch) recycle() {
	if b.closed && b.inFlight == 0 {
		nearReads.Put(b.reads)
		b.reads = nil
	}
}

// outcome returns errNoQuorum unless all reads are decided.
func (b *nearBatch) outcome() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.undecided > 0 {
		return errNoQuorum
	}
	return nil
}

// close marks the remaining reads as decided. It returns their indexes, and the bytes that the caller must release.
func (b *nearBatch) close() (rest []int, heldBytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for i := 0; b.undecided > 0; i++ {
		if r := &b.reads[i]; !r.decided {
			r.decided = true
			rest = append(rest, r.index)
			b.undecided--
		}
	}
	b.closed = true
	b.recycle()
	return rest, b.heldBytes
}

const (
	presumedFor = time.Second // how long a presumed replica set is used before it is derived again
	maxPresumed = 4096
)

// presumedGroups caches presumed replica sets by the ID of their owner. A stale entry only costs a fallback.
type presumedGroups struct {
	mu      sync.Mutex
	until   time.Time
	byOwner map[ring.ID][]kv.Member
}

func (p *presumedGroups) get(owner ring.ID, now time.Time) (group []kv.Member, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !now.Before(p.until) {
		p.until = now.Add(presumedFor)
		p.byOwner = nil
	}
	group, ok = p.byOwner[owner]
	return group, ok
}

func (p *presumedGroups) put(owner ring.ID, group []kv.Member) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byOwner == nil || len(p.byOwner) >= maxPresumed {
		p.byOwner = make(map[ring.ID][]kv.Member)
	}
	p.byOwner[owner] = group
}
