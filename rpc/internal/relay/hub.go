package relay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
)

// acceptTime is how long a guest may take to accept a connection. Callers give up after about as long.
const acceptTime = 2 * time.Second

// ErrDuplicate means that another running server has the identity of a guest. The guest must stop.
var ErrDuplicate = errors.New("another running server has this identity")

// Hub holds the guests of one relay. It is safe for concurrent use.
type Hub struct {
	addr string // of the relay
	load load

	mu      sync.Mutex
	guests  map[string]*registration
	waiting map[uint64]*call // by the number of the connection
	last    uint64           // number
}

// registration is one call of RelayService.Register.
type registration struct {
	guest   string
	run     uint64
	notices chan *chordv1.RelayNotice
	ended   chan struct{}

	// A guest that has slept or moved leaves dead streams behind. They end when it registers again.
	replaced context.Context
	replace  context.CancelFunc
}

// call is a connection that the guest has yet to accept.
type call struct {
	to       *registration
	accepted chan Leg
	ended    chan struct{}
}

// NewHub returns the Hub of the server at addr.
func NewHub(addr string) *Hub {
	return &Hub{addr: addr, guests: map[string]*registration{}, waiting: map[uint64]*call{}, load: load{open: map[account]int{}}}
}

// Guests returns the sorted addresses of the registered guests.
func (h *Hub) Guests() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Keys(h.guests))
}

// Has reports whether a guest is registered.
func (h *Hub) Has(guest string) bool { return h.find(guest) != nil }

func (h *Hub) find(guest string) *registration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.guests[guest]
}

// CheckRoom returns an error if the relay is too full to register the guest.
func (h *Hub) CheckRoom(guest string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.checkRoom(guest)
}

// checkRoom requires mu.
func (h *Hub) checkRoom(guest string) error {
	if h.guests[guest] == nil && len(h.guests) >= maxGuests {
		return errlike.New(access.ErrCrowded, "the server already relays for %d peers, which is the limit", maxGuests)
	}
	return nil
}

// Register sends a guest its notices, until ctx ends or the guest registers again.
func (h *Hub) Register(ctx context.Context, guest string, run uint64, send func(*chordv1.RelayNotice) error) error {
	old := h.find(guest)
	if old != nil && old.run != run { // the guest has restarted, or its data directory was copied
		if leg, err := h.call(ctx, old, h.addr); err == nil {
			leg.Close()
			return ErrDuplicate
		}
	}
	r := &registration{guest: guest, run: run, notices: make(chan *chordv1.RelayNotice), ended: make(chan struct{})}
	r.replaced, r.replace = context.WithCancel(context.Background())
	if err := h.add(ctx, r, old); err != nil {
		return err
	}
	defer h.remove(r)
	// Bound: the loop ends with ctx.
	for notice := (&chordv1.RelayNotice{Relay: h.addr}); ; {
		if err := send(notice); err != nil {
			return err
		}
		select {
		case notice = <-r.notices:
		case <-r.replaced.Done():
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// add installs r in place of old, which may be nil.
func (h *Hub) add(ctx context.Context, r, old *registration) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := errors.Join(ctx.Err(), h.checkRoom(r.guest)); err != nil {
		return err
	}
	if current := h.guests[r.guest]; current != nil {
		if current != old {
			return errlike.New(node.ErrNotReady, "the guest has just registered on another connection")
		}
		current.replace()
	}
	h.guests[r.guest] = r
	return nil
}

func (h *Hub) remove(r *registration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	close(r.ended)
	if h.guests[r.guest] == r {
		delete(h.guests, r.guest)
	}
}

// Call opens a leg to a registered guest, for a caller at the address source. ctx limits only the wait.
func (h *Hub) Call(ctx context.Context, guest, source string) (Leg, error) {
	r := h.find(guest)
	if r == nil {
		return Leg{}, errlike.New(node.ErrNoRoute, "the peer is not connected to this relay")
	}
	return h.call(ctx, r, source)
}

func (h *Hub) call(ctx context.Context, r *registration, source string) (Leg, error) {
	ctx, cancel := context.WithTimeout(ctx, acceptTime)
	defer cancel()
	c := &call{to: r, accepted: make(chan Leg), ended: make(chan struct{})}
	h.mu.Lock()
	h.last++
	number := h.last
	h.waiting[number] = c
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		delete(h.waiting, number)
		close(c.ended)
	}()
	// Bound: the notice is sent once.
	for notices := r.notices; ; {
		select {
		case notices <- &chordv1.RelayNotice{Connection: number, Source: source, Bulk: link.IsBulk(ctx)}:
			notices = nil
		case leg := <-c.accepted:
			return leg, nil
		case <-r.ended:
			return Leg{}, errlike.New(node.ErrNoRoute, "the peer has disconnected from this relay")
		case <-ctx.Done():
			return Leg{}, errlike.New(node.ErrNoRoute, "the peer does not respond to this relay")
		}
	}
}

// Accept passes a guest's stream to the Call that waits for it. It returns when the leg is closed, or ctx ends.
func (h *Hub) Accept(ctx context.Context, guest string, number uint64, s Stream) error {
	h.mu.Lock()
	c := h.waiting[number]
	h.mu.Unlock()
	if c == nil || c.to.guest != guest {
		return fmt.Errorf("%w: no caller waits for connection %d", node.ErrNoRoute, number)
	}
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(c.to.replaced, end)()
	select {
	case c.accepted <- Leg{s, end}:
		<-ctx.Done()
	case <-c.ended:
	}
	return nil
}
