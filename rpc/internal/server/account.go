package server

import (
	"fmt"
	"math"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
)

// account tracks what one client of an encrypted ring uses on this server, across all its connections.
type account struct {
	*budget
	streams int
	of      [len(maxEach)]int // the number of streams of each kind
}

// streamKind is the purpose of a stream.
type streamKind uint8

const (
	forCalls  streamKind = iota // a batch stream
	forWatch                    // a key watch
	forPrefix                   // a prefix watch
)

// maxEach limits a client's streams of each kind, so that one client cannot use up the server's watches.
var maxEach = [...]int{forCalls: math.MaxInt, forWatch: maxServedWatches / 2, forPrefix: 16}

// accounts holds the accounts of all clients that have open streams.
type accounts struct {
	load *requestBytes // shared by the calls of all clients

	mu     sync.Mutex
	byName map[string]*account
}

// open counts a new stream against a client's account until close is called, and returns the budget for the stream's
// calls. Other servers have no account; see requestBytes.
func (a *accounts) open(by *access.Grant, kind streamKind) (b *budget, close func(), err error) {
	switch {
	case !gate.IsClient(by):
		return newBudget(nil), func() {}, nil
	case by == &gate.Anybody: // in a plaintext ring, clients cannot be told apart
		return newBudget(a.load), func() {}, nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	id := by.ID()
	c := a.byName[id]
	if c == nil {
		c = &account{budget: newBudget(a.load)}
	}
	if c.of[kind] == maxEach[kind] {
		return nil, nil, fmt.Errorf("%w: %s has reached its limit of %d open watches of this type on this server (key watches and prefix watches have separate limits)", node.ErrTooManyWatches, by.Who(), c.of[kind])
	}
	if a.byName == nil {
		a.byName = make(map[string]*account)
	}
	a.byName[id] = c
	c.streams++
	c.of[kind]++
	return c.budget, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		c.of[kind]--
		c.streams--
		if c.streams == 0 {
			delete(a.byName, id)
		}
	}, nil
}
