package server

import (
	"fmt"
	"math"
	"sync"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/gate"
)

// account is what a client of an encrypted ring uses of a process, on all its connections.
type account struct {
	*budget
	streams int
	of      [len(maxEach)]int // the same by kind
}

// streamKind is what a stream is for.
type streamKind uint8

const (
	forCalls streamKind = iota
	forWatch
	forPrefix // a watch, too
)

// maxEach bounds the streams of a client by their kind: a process has a number of watches for all.
var maxEach = [...]int{forCalls: math.MaxInt, forWatch: maxServedWatches / 2, forPrefix: 16}

// accounts are those of all clients that have streams.
type accounts struct {
	load *load // of all calls under way

	mu     sync.Mutex
	byName map[string]*account
}

// open notes one more stream of a client, until close. What processes do has no account: see load.
func (a *accounts) open(by *access.Grant, kind streamKind) (b *budget, close func(), err error) {
	switch {
	case !gate.IsClient(by):
		return newBudget(nil), func() {}, nil
	case by == &gate.Anybody: // each is another one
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
