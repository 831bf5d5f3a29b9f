package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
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
func (c internals) CountKeys(ctx context.Context, arcs []ring.Arc, databases census.Set) (total census.Sizes, err error) {
	request := func(time.Duration) *chordv1.CountKeysRequest {
		return &chordv1.CountKeysRequest{Databases: uint32(databases)}
	}
	err = c.countAtOwners(ctx, arcs, request, func(addr string, m *chordv1.CountKeysResponse) error {
		if len(m.GetKeys()) != len(total) || len(m.GetExpiring()) != len(total) {
			return wire.Malformed(addr, wire.BadField("keys", `this list and the list "expiring" must have %d entries`, len(total)))
		}
		for db := range total {
			total[db].Keys += m.GetKeys()[db]
			total[db].Expiring += m.GetExpiring()[db]
		}
		return nil
	})
	return total, err
}

// CountReplicas implements contract.Client.
func (c internals) CountReplicas(ctx context.Context, arcs []ring.Arc, q census.ReplicaQuery) (census.ReplicaCount, error) {
	lowest, began := census.ReplicaCount{Replicas: math.MaxInt32, Complete: true}, time.Now()
	request := func(left time.Duration) *chordv1.CountKeysRequest {
		return &chordv1.CountKeysRequest{Replicas: &chordv1.ReplicaQuery{
			Want:       uint32(min(q.Want, lowest.Replicas)),
			PatienceMs: uint32(max(left-left/4, 0).Milliseconds()), // a lower count must still arrive in time
			AgeMs:      (q.Age + time.Since(began)).Milliseconds(),
			Origin:     q.Origin,
		}}
	}
	err := c.countAtOwners(ctx, arcs, request, func(_ string, m *chordv1.CountKeysResponse) error {
		n := m.GetReplicas()
		if n == nil {
			return census.ErrUncounted
		}
		lowest.Replicas = int(min(uint32(lowest.Replicas), n.GetReplicas()))
		lowest.Complete = lowest.Complete && n.GetComplete()
		return nil
	})
	if err != nil {
		return census.ReplicaCount{}, err
	}
	return lowest, nil
}

// newCount returns a request without key ranges, given the timeout of its RPC.
type newCount func(left time.Duration) *chordv1.CountKeysRequest

// addCount adds the response of the server at addr to a result. If it fails, it has added nothing.
type addCount func(addr string, m *chordv1.CountKeysResponse) error

// countAtOwners sends requests until the responses cover the key ranges. It never calls newRequest and add concurrently.
func (c *Client) countAtOwners(ctx context.Context, arcs []ring.Arc, newRequest newCount, add addCount) error {
	n := &count{newRequest: newRequest, add: add}
	// Bound: each iteration either removes a part of the key ranges or pauses, and ctx limits the pauses.
	for retries := 0; len(arcs) > 0; {
		if _, err := c.Hello(ctx); err == nil && c.listsOffline(ctx, arcs[0]) { // the counts lack the offline writes
			return census.ErrUncounted
		}
		rest, err := c.countOnce(ctx, arcs, n)
		arcs = rest
		switch {
		case err == nil:
			retries = 0
			continue
		case errors.Is(err, census.ErrUncounted), errors.Is(err, access.ErrDenied): // see deniedPause
			return census.ErrUncounted
		case permanent(err):
			return fmt.Errorf("count keys: %w", err)
		}
		if stop := c.backOff(ctx, retries); stop != nil {
			return fmt.Errorf("count keys: %w", err)
		}
		retries++
	}
	return nil
}

// count is the state that the RPCs of one countAtOwners share.
type count struct {
	mu         sync.Mutex
	newRequest newCount
	add        addCount
	repeated   bool // a first attempt has left some key ranges
}

// countOnce asks the owners of the key ranges concurrently, and returns what they have not counted. No two requests
// overlap, so no key is counted twice, even if it gets another owner meanwhile.
func (c *Client) countOnce(ctx context.Context, arcs []ring.Arc, n *count) (rest []ring.Arc, failure error) {
	owners, err := c.byOwner(ctx, arcs, !n.repeated)
	n.repeated = true
	if err != nil {
		return arcs, err
	}
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(fanOut)
	for addr, pieces := range owners {
		for asked := range slices.Chunk(arcsOf(pieces), wire.MaxArcs) {
			calls.Go(func() error {
				counted, err := c.countAtOwner(ctx, addr, asked, n)
				if err == nil && len(counted) == 0 {
					return census.ErrUncounted
				}
				if err != nil && (errors.Is(err, access.ErrDenied) || permanent(err)) {
					return err
				}
				n.mu.Lock()
				defer n.mu.Unlock()
				rest, failure = append(rest, withoutArcs(asked, counted)...), cmp.Or(failure, err)
				return nil
			})
		}
	}
	fatal := calls.Wait()
	return rest, cmp.Or(fatal, failure)
}

// maxCountRedirects limits the redirects of one attempt, because servers can briefly name each other as the owner.
const maxCountRedirects = 3

// countAtOwner sends a request to the server at addr, or to the one that it names as the owner of the first key range.
func (c *Client) countAtOwner(ctx context.Context, addr string, arcs []ring.Arc, n *count) (counted []ring.Arc, err error) {
	for range 1 + maxCountRedirects {
		if s := c.servers.get(addr); s != nil && s.deniesCounts() {
			return nil, access.ErrDenied
		}
		err = c.withServer(ctx, addr, func(ctx context.Context, s *server) (err error) {
			deadline, _ := ctx.Deadline() // withServer has set one
			n.mu.Lock()
			request := n.newRequest(time.Until(deadline))
			n.mu.Unlock()
			request.Arcs = wire.ArcsToProto(arcs)
			counted, err = askCount(ctx, s, request, n)
			return err
		})
		var redirect *node.NotOwnerError
		if !errors.As(err, &redirect) || redirect.Hint.IsZero() {
			break
		}
		addr = redirect.Hint.Addr
	}
	return counted, err
}

// deniedPause is how long a server that has denied CountKeys is not asked again. Only servers may ask, and an encrypted
// server of an earlier release denies every method that it does not know. It records those calls in its audit log, and
// closes a connection that keeps making them.
const deniedPause = time.Minute

func (s *server) deniesCounts() bool {
	at := s.countDenied.Load()
	return at != nil && time.Since(*at) < deniedPause
}

func askCount(ctx context.Context, s *server, request *chordv1.CountKeysRequest, n *count) (counted []ring.Arc, err error) {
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
		return nil, err
	}
	for _, part := range m.GetArcs() {
		arc, err := wire.ArcFromProto("arcs", part)
		if err != nil {
			return nil, wire.Malformed(s.addr, err)
		}
		counted = append(counted, arc)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.add(s.addr, m); errors.Is(err, census.ErrUncounted) {
		return nil, nil // as if the server had said so, because it has not failed
	} else if err != nil {
		return nil, err
	}
	return counted, nil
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
