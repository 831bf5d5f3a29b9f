package rehearsal

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strconv"
	"strings"
)

// maxJoins is the largest number of servers that one event adds.
const maxJoins = 1000

// Event is something that could happen to a ring. Use ParseEvent to create one.
type Event struct {
	text string
	run  func(ctx context.Context, m *model, a *Answer) error
}

// String returns the event as ParseEvent accepts it.
func (e Event) String() string { return e.text }

// ErrMismatch is wrapped by errors that mean that an event or a plan does not fit the ring, for example because the
// event names a server that the ring does not have.
var ErrMismatch = errors.New("cannot rehearse this")

func mismatch(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrMismatch, fmt.Sprintf(format, args...))
}

// ParseEvent parses one of these forms:
//
//	kill ADDR...
//	kill zone NAME
//	restart each
//	join N
//	join N zone NAME
//	load xN
func ParseEvent(text string) (Event, error) {
	words := strings.Fields(text)
	e := Event{text: strings.Join(words, " ")}
	verb, args := "", words
	if len(words) > 0 {
		verb, args = words[0], words[1:]
	}
	switch {
	case verb == "kill" && len(args) > 1 && args[0] == "zone":
		e.run = func(ctx context.Context, m *model, a *Answer) error {
			return m.killZone(ctx, strings.Join(args[1:], " "), a)
		}
	case verb == "kill" && len(args) > 0 && args[0] != "zone":
		e.run = func(ctx context.Context, m *model, a *Answer) error { return m.killAddrs(ctx, args, a) }
	case e.text == "restart each":
		e.run = func(ctx context.Context, m *model, a *Answer) error { return m.restartEach(ctx, a) }
	case verb == "join" && (len(args) == 1 || len(args) > 2 && args[1] == "zone"):
		n, err := strconv.Atoi(args[0])
		if err != nil || n < 1 || n > maxJoins {
			return Event{}, fmt.Errorf("the number of servers that join must be between 1 and %d, but is %q", maxJoins, args[0])
		}
		zone := strings.Join(args[min(2, len(args)):], " ")
		e.run = func(ctx context.Context, m *model, a *Answer) error { return m.join(ctx, n, zone, a) }
	case verb == "load" && len(args) == 1:
		digits, ok := strings.CutPrefix(args[0], "x")
		factor, err := strconv.ParseFloat(digits, 64)
		if !ok || err != nil || math.IsNaN(factor) || factor < 1 || factor > 1e6 {
			return Event{}, fmt.Errorf("the load must be a factor from x1 to x1000000, but is %q", args[0])
		}
		e.run = func(_ context.Context, m *model, a *Answer) error { m.load(factor, a); return nil }
	default:
		return Event{}, fmt.Errorf(`%q is not one of "kill ADDR", "kill zone NAME", "restart each", "join N" and "load xN"`, text)
	}
	return e, nil
}

// Rehearse predicts what the event would do to the ring. The result depends only on the arguments.
func Rehearse(ctx context.Context, r *Ring, e Event, seed uint64) (*Answer, error) {
	if err := r.Validate(); err != nil {
		return nil, err
	}
	m, err := newModel(ctx, r, seed)
	if err != nil {
		return nil, err
	}
	a := &Answer{Assumed: slices.Clone(r.Assumed)}
	m.introduce(a)
	if err := e.run(ctx, m, a); err != nil {
		return nil, err
	}
	return a, nil
}

// introduce describes the ring as it is.
func (m *model) introduce(a *Answer) {
	var operations float64
	var down, chosen []string
	for _, s := range m.Servers {
		operations += s.Reads + s.Writes
		if s.Down {
			down = append(down, s.Addr)
		}
		if s.ID == "" {
			chosen = append(chosen, s.Addr)
		}
	}
	servers := plural(len(m.Servers), "server")
	if zones := m.zones(); len(zones) > 1 {
		servers += " in " + plural(len(zones), "zone")
	}
	a.say("The ring has %s and %s (%s) with %s each, and serves %s per second.",
		servers, counted(m.data.total.records, "record"), size(m.data.total.bytes), plural(min(m.Replicas, len(m.Servers)), "replica"), counted(operations, "operation"))
	if len(down) > 0 {
		a.also("Already down, and included in the figures: %s.", list(down))
	}
	if largest := m.data.largest; largest.share >= 0.01 {
		a.also("%s of the records share one position, as the keys of one hash tag do, so they stay together.", percent(largest.share))
	}
	if len(chosen) > 0 {
		a.Assumed = append(a.Assumed, fmt.Sprintf("The IDs of %s were chosen as by joining servers. Real servers would get other positions.", list(chosen)))
	}
}

// zones returns the distinct zones in the order of the servers. Servers without a zone are in the zone "".
func (m *model) zones() (zones []string) {
	for _, s := range m.Servers {
		if !slices.Contains(zones, s.Zone) {
			zones = append(zones, s.Zone)
		}
	}
	return zones
}

// find returns the index of the server at an address. The port may be omitted if the host has only one server.
func (m *model) find(addr string) (int, error) {
	var onHost []int
	all := make([]string, len(m.Servers))
	for i, s := range m.Servers {
		if s.Addr == addr {
			return i, nil
		}
		if all[i] = s.Addr; hostOf(s.Addr) == addr {
			onHost = append(onHost, i)
		}
	}
	if len(onHost) == 1 {
		return onHost[0], nil
	}
	return 0, mismatch("%q is not the address of a server; the servers are %s", addr, list(all))
}

// hostOf returns an address without its port.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}
