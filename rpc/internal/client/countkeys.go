package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/access"
	"github.com/chordkv/chord/rpc/internal/link"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// CountKeys implements contract.Client.
func (c internals) CountKeys(ctx context.Context, arcs []ring.Arc, databases census.Set) (total census.Sizes, _ error) {
	// Bound: each iteration either removes a part of the key ranges or pauses, and ctx limits the pauses.
	for retries := 0; len(arcs) > 0; {
		if _, err := c.Hello(ctx); err == nil && c.listsOffline(ctx, arcs[0]) { // the counts lack the offline writes
			return total, census.ErrUncounted
		}
		counted, sizes, err := c.countAtOwner(ctx, arcs[:min(len(arcs), wire.MaxArcs)], databases)
		switch {
		case err == nil && len(counted) == 0, errors.Is(err, access.ErrDenied): // see deniedPause
			return total, census.ErrUncounted
		case err == nil:
			total.Add(&sizes, 1)
			arcs, retries = withoutArcs(arcs, counted), 0
			continue
		case permanent(err):
			return total, fmt.Errorf("count keys: %w", err)
		}
		if stop := c.backOff(ctx, retries); stop != nil {
			return total, fmt.Errorf("count keys: %w", err)
		}
		retries++
	}
	return total, nil
}

// maxCountRedirects limits the redirects of one attempt, because servers can briefly name each other as the owner.
const maxCountRedirects = 3

// countAtOwner sends a request to the owner of the start of the first key range.
func (c *Client) countAtOwner(ctx context.Context, arcs []ring.Arc, databases census.Set) (counted []ring.Arc, sizes census.Sizes, err error) {
	trace, err := c.Lookup(ctx, arcs[0].After.Next(), nil)
	if err != nil {
		return nil, sizes, err
	}
	request := &chordv1.CountKeysRequest{Arcs: wire.ArcsToProto(arcs), Databases: uint32(databases)}
	addr := trace.Owner.Self.Addr
	for range 1 + maxCountRedirects {
		if s := c.servers.get(addr); s != nil && s.deniesCounts() {
			return nil, sizes, access.ErrDenied
		}
		err = c.withServer(ctx, addr, func(ctx context.Context, s *server) (err error) {
			counted, sizes, err = askCount(ctx, s, request)
			return err
		})
		var redirect *node.NotOwnerError
		if !errors.As(err, &redirect) || redirect.Hint.IsZero() {
			break
		}
		addr = redirect.Hint.Addr
	}
	return counted, sizes, err
}

// deniedPause is how long a server that has denied CountKeys is not asked again. Only servers may ask, and an encrypted
// server of an earlier release denies every method that it does not know. It records those calls in its audit log, and
// closes a connection that keeps making them.
const deniedPause = time.Minute

func (s *server) deniesCounts() bool {
	at := s.countDenied.Load()
	return at != nil && time.Since(*at) < deniedPause
}

func askCount(ctx context.Context, s *server, request *chordv1.CountKeysRequest) (counted []ring.Arc, sizes census.Sizes, err error) {
	call := func(ctx context.Context, request *chordv1.CountKeysRequest, opts ...grpc.CallOption) (*chordv1.CountKeysResponse, error) {
		m, err := chordv1.NewCountServiceClient(s.conn).CountKeys(ctx, request, opts...)
		if status.Code(err) == codes.Unimplemented { // a server of an earlier release must not be reported as unreachable
			return new(chordv1.CountKeysResponse), nil
		}
		return m, err
	}
	m, err := link.Invoke(ctx, s.addr, call, request)
	if errors.Is(err, access.ErrDenied) {
		now := time.Now()
		s.countDenied.Store(&now)
	}
	if err != nil || len(m.GetArcs()) == 0 {
		return nil, sizes, err
	}
	if len(m.GetKeys()) != len(sizes) || len(m.GetExpiring()) != len(sizes) {
		return nil, sizes, wire.Malformed(s.addr, wire.BadField("keys", `this list and the list "expiring" must have %d entries`, len(sizes)))
	}
	for db := range sizes {
		sizes[db] = census.Size{Keys: m.GetKeys()[db], Expiring: m.GetExpiring()[db]}
	}
	for _, part := range m.GetArcs() {
		arc, err := wire.ArcFromProto("arcs", part)
		if err != nil {
			return nil, sizes, wire.Malformed(s.addr, err)
		}
		counted = append(counted, arc)
	}
	return counted, sizes, nil
}

// withoutArcs returns the parts of some key ranges that lie outside the holes.
func withoutArcs(arcs, holes []ring.Arc) []ring.Arc {
	if slices.ContainsFunc(holes, ring.Arc.IsFull) {
		return nil
	}
	for _, hole := range holes {
		var rest []ring.Arc
		for _, arc := range arcs {
			rest = append(rest, arc.Overlap(ring.Arc{After: hole.Through, Through: hole.After})...)
		}
		arcs = rest
	}
	return arcs
}
