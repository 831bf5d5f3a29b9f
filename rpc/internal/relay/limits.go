package relay

import (
	"container/list"
	"context"
	"sync"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/tunnel"
)

// The limits suffice for a ring of 50 peers with a single relay. A server has up to five connections to another, so the
// 49 guests receive up to 245 each, and 12,005 together.
const (
	maxGuests = 64

	// All connections to one guest are streams of one HTTP/2 connection, which allows 1,024.
	maxServerConnsPerGuest = 384
	maxClientConnsPerGuest = 256
	maxServerConns         = 16384
	maxClientConns         = 1024

	// maxBlocked limits the connections whose receiver is slower than their sender. Only those fill a flow-control window,
	// of at most 1 MiB. Any other connection holds less than 100 KiB for each direction, and nothing while it is idle.
	maxBlocked = 128
)

// load is what a relay currently carries for others.
type load struct {
	mu      sync.Mutex
	open    map[account]int
	blocked list.List // of context.CancelFunc: the connections that are sending, the one that has waited longest first
}

// account is a group of connections that share a limit. Clients have their own, so that they cannot displace the ring's
// traffic.
type account struct {
	guest  string // empty for the total
	client bool
}

// Reserve counts a connection to a guest until release is called, or returns an error if that would exceed a limit.
func (h *Hub) Reserve(guest string, client bool) (release func(), err error) {
	one, all := account{guest, client}, account{"", client}
	perGuest, total := maxServerConnsPerGuest, maxServerConns
	if client {
		perGuest, total = maxClientConnsPerGuest, maxClientConns
	}
	l := &h.load
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.open[one] >= perGuest:
		return nil, errlike.New(access.ErrCrowded, "the relay has reached its limit of %d connections to one peer", perGuest)
	case l.open[all] >= total:
		return nil, errlike.New(access.ErrCrowded, "the relay has reached its limit of %d connections", total)
	}
	l.open[one]++
	l.open[all]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.open[all]--
		l.open[one]--
		if l.open[one] == 0 {
			delete(l.open, one)
		}
	}, nil
}

// Splice copies data between two streams until either ends, or ctx does. The caller must then end both.
func (h *Hub) Splice(ctx context.Context, caller, guest Stream) {
	ctx, end := context.WithCancel(ctx)
	defer end()
	go h.load.copy(guest, caller, end)
	go h.load.copy(caller, guest, end)
	<-ctx.Done()
}

// copy forwards one direction of a connection. It has no buffer of its own, because most connections are idle.
func (l *load) copy(to, from Stream, end context.CancelFunc) {
	// Bound: the loop ends with the streams.
	for {
		m, err := from.Recv()
		if err != nil || len(m.GetData()) > tunnel.PartBytes {
			end()
			return
		}
		sending := l.beginSend(end)
		err = to.Send(m)
		l.endSend(sending)
		if err != nil {
			return // the other direction ends the connection, once it has delivered what has already arrived
		}
	}
}

// beginSend counts a connection as blocked. If there are too many, it ends the one that has waited longest, whose
// receiver has most likely stopped reading.
func (l *load) beginSend(end context.CancelFunc) *list.Element {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked.Len() == maxBlocked {
		l.blocked.Remove(l.blocked.Front()).(context.CancelFunc)()
	}
	return l.blocked.PushBack(end)
}

func (l *load) endSend(sending *list.Element) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.blocked.Remove(sending) // which does nothing if beginSend has removed it
}
