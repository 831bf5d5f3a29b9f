package relay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/tunnel"
)

func guestAddr(i int) string { return network.GuestAddr([16]byte{byte(i)}) }

// fakeStream receives from in and sends to out, until ctx ends.
type fakeStream struct {
	ctx     context.Context
	in, out chan []byte
}

func newFakeStream(ctx context.Context) fakeStream {
	return fakeStream{ctx, make(chan []byte), make(chan []byte)}
}

func (s fakeStream) Send(m *chordv1.RelayData) error {
	select {
	case s.out <- m.GetData():
		return nil
	case <-s.ctx.Done():
		return io.EOF
	}
}

func (s fakeStream) Recv() (*chordv1.RelayData, error) {
	select {
	case data := <-s.in:
		return &chordv1.RelayData{Data: data}, nil
	case <-s.ctx.Done():
		return nil, io.EOF
	}
}

// fakeGuest is a registration that accepts every connection while it is awake.
type fakeGuest struct {
	asleep atomic.Bool
	open   atomic.Int32
	ended  chan error
}

func register(t *testing.T, h *Hub, guest string, run uint64) *fakeGuest {
	g := &fakeGuest{ended: make(chan error, 1)}
	go func() {
		g.ended <- h.Register(t.Context(), guest, run, func(n *chordv1.RelayNotice) error {
			if n.GetConnection() != 0 && !g.asleep.Load() {
				go func() {
					g.open.Add(1)
					defer g.open.Add(-1)
					_ = h.Accept(t.Context(), guest, n.GetConnection(), newFakeStream(t.Context()))
				}()
			}
			return nil
		})
	}()
	time.Sleep(acceptTime + time.Second)
	return g
}

func TestRegisteringAgain(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		h, addr := NewHub("relay"), guestAddr(1)
		first := register(t, h, addr, 1)
		if _, err := h.Call(t.Context(), addr, ""); err != nil {
			t.Fatal(err)
		}
		if err := <-register(t, h, addr, 2).ended; !errors.Is(err, ErrDuplicate) || first.open.Load() != 1 {
			t.Errorf("a copy's registration ends with %v, and leaves %d connections of 1", err, first.open.Load())
		}
		for _, run := range []uint64{1, 3} { // after a sleep, and after a loss of power
			first.asleep.Store(true)
			if _, err := h.Call(t.Context(), addr, ""); !errors.Is(err, node.ErrNoRoute) {
				t.Errorf("a call to a sleeping guest: %v", err)
			}
			next := register(t, h, addr, run)
			if _, err := h.Call(t.Context(), addr, ""); err != nil || len(first.ended) != 1 || first.open.Load() != 0 {
				t.Errorf("run %d: %v; the old registration keeps %d connections", run, err, first.open.Load())
			}
			first = next
		}
	})
}

func TestOnlyTheCalledGuestAccepts(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		h := NewHub("relay")
		register(t, h, guestAddr(1), 1).asleep.Store(true)
		go func() {
			time.Sleep(time.Second)
			_ = h.Accept(t.Context(), guestAddr(2), 1, newFakeStream(t.Context()))
		}()
		if _, err := h.Call(t.Context(), guestAddr(1), ""); err == nil {
			t.Error("another guest has accepted the connection")
		}
	})
}

func TestLimitOnGuests(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		h := NewHub("relay")
		for i := range maxGuests {
			register(t, h, guestAddr(i), 1)
		}
		if err := <-register(t, h, guestAddr(maxGuests), 1).ended; !errors.Is(err, access.ErrCrowded) {
			t.Errorf("one guest too many: %v", err)
		}
		if again := register(t, h, guestAddr(0), 1); len(again.ended) != 0 || len(h.Guests()) != maxGuests {
			t.Errorf("a full relay must let a guest register again, and has %d guests", len(h.Guests()))
		}
	})
}

func TestLimitsOnConnections(t *testing.T) {
	h := NewHub("relay")
	var releases []func()
	fill := func(guests int, client bool) (n int) {
		for i := range guests {
			for range 1000 {
				if release, err := h.Reserve(guestAddr(i), client); err == nil {
					releases, n = append(releases, release), n+1
				}
			}
		}
		return n
	}
	got := []int{fill(1, true), fill(5, true), fill(1, false), fill(maxGuests, false)}
	want := []int{maxClientConnsPerGuest, maxClientConns - maxClientConnsPerGuest, maxServerConnsPerGuest, maxServerConns - maxServerConnsPerGuest}
	if !slices.Equal(got, want) {
		t.Errorf("got %v connections, want %v", got, want)
	}
	for _, release := range releases {
		release()
	}
	if n := fill(1, true); n != maxClientConnsPerGuest || len(h.load.open) > 3 {
		t.Errorf("after all were released: %d connections, and %d accounts", n, len(h.load.open))
	}
}

func TestLimitOnBufferedData(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		h := NewHub("relay")
		splice := func() (caller, guest fakeStream) {
			ctx, end := context.WithCancel(t.Context())
			caller, guest = newFakeStream(ctx), newFakeStream(ctx)
			go func() {
				defer end()
				h.Splice(ctx, caller, guest)
			}()
			return caller, guest
		}
		caller, guest := splice()
		var stalled []fakeStream
		for range maxBlocked + 2 {
			from, _ := splice()
			from.in <- []byte("never read")
			synctest.Wait()
			stalled = append(stalled, from)
		}
		for i, s := range stalled {
			if ended := s.ctx.Err() != nil; ended != (i < 2) {
				t.Errorf("stalled connection %d has ended: %v", i, ended)
			}
		}
		guest.in <- []byte("data")
		if got := <-caller.out; string(got) != "data" {
			t.Errorf("a healthy connection delivers %q", got)
		}
		caller.in <- make([]byte, tunnel.PartBytes+1)
		synctest.Wait()
		if caller.ctx.Err() == nil {
			t.Error("the relay forwards an oversized message")
		}
	})
}

func TestFirstSkipsDeadRelays(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		var closed atomic.Int32
		open := func(ctx context.Context, relay string) (Leg, error) {
			switch relay {
			case "silent":
				<-ctx.Done()
				return Leg{}, ctx.Err()
			case "slow":
				time.Sleep(time.Second)
			case "without the guest":
				return Leg{}, node.ErrNoRoute
			}
			return Leg{Close: func() { closed.Add(1) }}, nil
		}
		began := time.Now()
		_, err := First(t.Context(), []string{"silent", "without the guest", "slow", "good", "unused"}, open)
		if took := time.Since(began); err != nil || took != 2*nextRelayAfter {
			t.Errorf("got %v after %v", err, took)
		}
		time.Sleep(time.Second)
		if closed.Load() != 1 {
			t.Errorf("%d legs were closed, want only the slow one", closed.Load())
		}
		if _, err := First(t.Context(), []string{"without the guest"}, open); err == nil || errors.Is(err, node.ErrNoRoute) {
			t.Errorf("got %v, want an error that wraps none of the relay's", err)
		}
	})
}

func TestRankNeedsNoCommonView(t *testing.T) {
	var addrs []string
	for i := range 20 {
		addrs = append(addrs, fmt.Sprintf("10.0.0.%d:7400", i))
	}
	preferred := map[string]bool{}
	for i := range 30 {
		all := Rank(guestAddr(i), slices.Concat(addrs, addrs, []string{guestAddr(0)}))
		preferred[all[0]] = true
		want := slices.DeleteFunc(slices.Clone(all), func(addr string) bool { return !slices.Contains(addrs[5:], addr) })
		if got := Rank(guestAddr(i), addrs[5:]); len(all) != len(addrs) || !slices.Equal(got, want) {
			t.Errorf("with fewer servers, the order is %v, but with all it is %v", got, all)
		}
	}
	if len(preferred) < len(addrs)/2 {
		t.Errorf("30 guests prefer only %d of 20 relays", len(preferred))
	}
}
