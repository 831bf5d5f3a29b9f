package server

import (
	"fmt"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
)

const (
	maxServedWatches = 50_000
	// maxForwardedWatches is the number of watches that the forwarder, like any Go client, can have.
	maxForwardedWatches = 10_000

	// watchBytes is the allowance for a watch. An idle one takes about 14 KiB, of which 8 KiB are its stack.
	watchBytes = 19 << 10
	// forwardingWatches is how many more watches a forwarded watch counts as, for its stream to the owner.
	forwardingWatches = 1
	// memoryPerLoad is a server's memory relative to ServerOptions.MaxLoad, and idleMemory is the part that it needs
	// without any clients.
	memoryPerLoad = 32
	idleMemory    = 32 << 20
)

// watchLimits keeps the open watches within the server's memory.
type watchLimits struct {
	room int // how many watches fit in the memory

	mu          sync.Mutex
	served      int
	forwarded   int            // those of served that follow another owner
	forwardedBy map[string]int // by account
}

func newWatchLimits(load int64) *watchLimits {
	room := (min(load, maxLoad)*memoryPerLoad - idleMemory) / watchBytes
	return &watchLimits{room: int(room), forwardedBy: make(map[string]int)}
}

// free returns how many more watches fit in the memory. The caller must hold mu.
func (l *watchLimits) free() int { return l.room - l.served - l.forwarded*forwardingWatches }

// open counts a watch until close is called.
func (l *watchLimits) open() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.served == maxServedWatches || l.free() < 1 {
		return fmt.Errorf("%w: this server already has %d open watches", node.ErrTooManyWatches, l.served)
	}
	l.served++
	return nil
}

func (l *watchLimits) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.served--
}

// forward counts an open watch as forwarded until end is called. Forwarded watches may use half of the memory for
// watches, and one account may have half of them.
func (l *watchLimits) forward(by *access.Grant) (end func(), err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	most, account := min(maxForwardedWatches, l.room/2/(1+forwardingWatches)), by.ID()
	switch {
	case l.forwarded == most || l.free() < forwardingWatches:
		return nil, fmt.Errorf("%w: this server already has %d open watches, and forwards %d of them to other servers", node.ErrTooManyWatches, l.served, l.forwarded)
	case by != &gate.Anybody && l.forwardedBy[account] == most/2: // in a plaintext ring, clients cannot be told apart
		return nil, fmt.Errorf("%w: %s has reached its limit of %d watches that this server forwards to other servers", node.ErrTooManyWatches, by.Who(), most/2)
	}
	l.forwarded++
	l.forwardedBy[account]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.forwarded--
		l.forwardedBy[account]--
		if l.forwardedBy[account] == 0 {
			delete(l.forwardedBy, account)
		}
	}, nil
}
