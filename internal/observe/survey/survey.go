package survey

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// concurrency is the number of servers that are queried at once.
const concurrency = 32

// Client reaches the servers of a ring. *rpc.Client implements it, and limits the time of each call.
type Client interface {
	Observe(ctx context.Context, addr string, request *chordv1.ObserveRequest) (*chordv1.ObserveResponse, error)
}

// Ring is what Discover has found.
type Ring struct {
	Addrs  []string                // the servers that responded, sorted
	Silent map[string]error        // by address: servers that did not respond, and have not left the ring
	Known  []*chordv1.Acquaintance // what the first server knows about the others through gossip
}

// Discover enters a ring at the first of the given addresses that responds, and finds the other servers through gossip
// and through successor lists. It fails if none of the addresses responds.
func Discover(ctx context.Context, c Client, entries []string) (*Ring, error) {
	first, err := enter(ctx, c, entries)
	if err != nil {
		return nil, err
	}
	r := &Ring{Addrs: []string{first.GetStatus().GetAddr()}, Silent: map[string]error{}, Known: first.GetKnown()}
	next := map[string]bool{}
	for _, a := range r.Known {
		if a.GetState() != "left" {
			next[a.GetAddr()] = true
		}
	}
	addNeighbors(next, first)
	for {
		maps.DeleteFunc(next, func(addr string, _ bool) bool { return r.Silent[addr] != nil })
		for _, addr := range r.Addrs {
			delete(next, addr)
		}
		if len(next) == 0 {
			slices.Sort(r.Addrs)
			return r, context.Cause(ctx)
		}
		addrs := slices.Sorted(maps.Keys(next))
		responses, errs := ask(ctx, c, addrs, brief(&chordv1.ObserveRequest{Detail: true}))
		for i, addr := range addrs {
			switch status := responses[i].GetStatus(); {
			case errs[i] != nil:
				r.Silent[addr] = errs[i]
			case !status.GetReady() || !slices.Equal(status.GetCluster(), first.GetStatus().GetCluster()):
				r.Silent[addr] = errors.New("the server at this address is not a member of the ring")
			default:
				r.Addrs = append(r.Addrs, addr)
				addNeighbors(next, responses[i])
			}
		}
	}
}

func enter(ctx context.Context, c Client, entries []string) (*chordv1.ObserveResponse, error) {
	var errs []error
	for _, addr := range entries {
		response, err := c.Observe(ctx, addr, brief(&chordv1.ObserveRequest{Detail: true, Everybody: true}))
		if err == nil && !response.GetStatus().GetReady() {
			err = fmt.Errorf("%s has not joined a ring", addr)
		}
		if err == nil {
			return response, nil
		}
		errs = append(errs, err)
	}
	return nil, errors.Join(errs...)
}

func addNeighbors(addrs map[string]bool, response *chordv1.ObserveResponse) {
	for _, n := range response.GetStatus().GetNodes() {
		for _, s := range n.GetSuccessors() {
			addrs[s.GetAddr()] = true
		}
	}
}

// brief completes r so that the response contains no events and no samples.
func brief(r *chordv1.ObserveRequest) *chordv1.ObserveRequest {
	r.After, r.SamplesAfterMs = math.MaxUint64, math.MaxInt64
	return r
}

// Usage returns the status and the resource usage of each server in r.Addrs. The response of an old server has no
// inventory. Usage fails if any of the servers does not respond.
func (r *Ring) Usage(ctx context.Context, c Client) ([]*chordv1.ObserveResponse, error) {
	return r.askAll(ctx, c, brief(&chordv1.ObserveRequest{Inventory: &chordv1.InventoryRequest{}}))
}

// Details is like Usage, but the responses also contain the virtual nodes' neighbors, the last hour's samples and the
// distribution of the records.
func (r *Ring) Details(ctx context.Context, c Client) ([]*chordv1.ObserveResponse, error) {
	return r.askAll(ctx, c, &chordv1.ObserveRequest{After: math.MaxUint64, Detail: true, Inventory: &chordv1.InventoryRequest{Segments: true}})
}

func (r *Ring) askAll(ctx context.Context, c Client, request *chordv1.ObserveRequest) ([]*chordv1.ObserveResponse, error) {
	responses, errs := ask(ctx, c, r.Addrs, request)
	for i, err := range errs {
		if err != nil {
			return nil, fmt.Errorf("%s has stopped responding: %w", r.Addrs[i], err)
		}
	}
	return responses, nil
}

func ask(ctx context.Context, c Client, addrs []string, request *chordv1.ObserveRequest) ([]*chordv1.ObserveResponse, []error) {
	responses, errs := make([]*chordv1.ObserveResponse, len(addrs)), make([]error, len(addrs))
	slots := make(chan struct{}, concurrency)
	var calls sync.WaitGroup
	for i, addr := range addrs {
		slots <- struct{}{}
		calls.Go(func() {
			defer func() { <-slots }()
			responses[i], errs[i] = c.Observe(ctx, addr, request)
		})
	}
	calls.Wait()
	return responses, errs
}
