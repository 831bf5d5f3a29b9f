package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// This file decides whether replicas are in sync. It reads their election state, digests and records through the RPCs
// that servers use among each other. Unlike a client's read, none of those RPCs repairs anything.

const (
	// Digests can be equal only while no write is in flight, so the clients pause for a comparison. A pause lasts until
	// the third replicas have the last writes, but at most maxLag. Pauses are rare, so that they do not help a repair.
	maxLag        = 100 * time.Millisecond
	pauseInterval = 2 * time.Second

	sampledKeys = 10_000 // of the initial load, which verify reads
)

// ask calls f for each server in turn.
func (c *cluster) ask(f func(server int, replica chordv1.ReplicaServiceClient) error) error {
	for i := range c.servers {
		conn, err := grpc.NewClient("passthrough:///"+c.addr(i, peerPort), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		err = f(i, chordv1.NewReplicaServiceClient(conn))
		conn.Close()
		if err != nil {
			return fmt.Errorf("server %d: %w", i, err)
		}
	}
	return nil
}

func arcToProto(a ring.Arc) *chordv1.Arc {
	return &chordv1.Arc{After: a.After[:], Through: a.Through[:]}
}

func arcOf(a *chordv1.Arc) ring.Arc {
	return ring.Arc{After: ring.ID(a.GetAfter()), Through: ring.ID(a.GetThrough())}
}

// A keyRange is a part of the ring with one replica set.
type keyRange struct {
	arc     ring.Arc
	servers []int // the owner comes first
}

// ranges returns all key ranges, or an error if one of them lacks a replica.
func (c *cluster) ranges(ctx context.Context) ([]keyRange, error) {
	states := make([]*chordv1.GrantResponse, len(c.servers))
	err := c.ask(func(i int, replica chordv1.ReplicaServiceClient) (err error) {
		// Without a ballot, the replica only reports its state.
		states[i], err = replica.Grant(ctx, &chordv1.GrantRequest{Arcs: []*chordv1.Arc{arcToProto(ring.FullArc())}})
		return err
	})
	if err != nil {
		return nil, err
	}
	var ends []ring.ID
	for _, s := range states {
		for _, h := range s.GetHoldings() {
			ends = append(ends, arcOf(h.GetDeed().GetArc()).Through)
		}
	}
	if len(ends) == 0 {
		return nil, errors.New("no server knows a key range")
	}
	slices.SortFunc(ends, ring.ID.Compare)
	ends = slices.Compact(ends)
	ranges := make([]keyRange, len(ends))
	for i, end := range ends {
		r := &ranges[i]
		r.arc = ring.Arc{After: ends[(i+len(ends)-1)%len(ends)], Through: end}
		if r.servers, err = replicaSet(states, end); err != nil {
			return nil, fmt.Errorf("key range %v: %w", r.arc, err)
		}
	}
	return ranges, nil
}

// replicaSet returns the servers that the newest election chose for a position, if all three count toward its quorum.
func replicaSet(states []*chordv1.GrantResponse, at ring.ID) (servers []int, err error) {
	var newest *chordv1.Deed
	promises := make([]*chordv1.Deed, len(states))
	for i, s := range states {
		for _, h := range s.GetHoldings() {
			if arcOf(h.GetDeed().GetArc()).Contains(at) {
				promises[i] = h.GetDeed()
			}
		}
		if promises[i].GetSettled().GetEpoch() > newest.GetSettled().GetEpoch() {
			newest = promises[i]
		}
	}
	for _, m := range newest.GetGroup() {
		i := slices.IndexFunc(states, func(s *chordv1.GrantResponse) bool {
			return bytes.Equal(s.GetMember().GetProcess(), m.GetProcess()) && s.GetMember().GetBirth() == m.GetBirth()
		})
		if i < 0 {
			return nil, fmt.Errorf("the replica at %s no longer exists", m.GetAddr())
		}
		if !proto.Equal(promises[i].GetFilled(), newest.GetSettled()) || !proto.Equal(promises[i].GetPromised(), newest.GetSettled()) {
			return nil, fmt.Errorf("server %d does not count toward the quorum", i)
		}
		servers = append(servers, i)
	}
	if len(servers) != replicas {
		return nil, fmt.Errorf("it has %d replicas", len(servers))
	}
	return servers, nil
}

func (c *cluster) compareDigests(ctx context.Context, ranges []keyRange) error {
	var request chordv1.DigestRequest
	for _, r := range ranges {
		request.Arcs = append(request.Arcs, arcToProto(r.arc))
	}
	sums := make([][]*chordv1.Summary, len(c.servers))
	err := c.ask(func(i int, replica chordv1.ReplicaServiceClient) error {
		response, err := replica.Digest(ctx, &request)
		sums[i] = response.GetSummaries()
		return err
	})
	if err != nil {
		return err
	}
	for i, r := range ranges {
		for _, server := range r.servers[1:] {
			if got, want := sums[server][i], sums[r.servers[0]][i]; !proto.Equal(got, want) {
				return fmt.Errorf("key range %v: the %d records of server %d differ from the owner's %d", r.arc, got.GetCount(), server, want.GetCount())
			}
		}
	}
	return nil
}

// awaitSync waits until all servers report that they are in sync, and their election state and digests confirm it.
func (c *cluster) awaitSync(ctx context.Context) error {
	var lastPause time.Time
	return c.options.await(ctx, "replicas in sync", func(ctx context.Context) error {
		sleep(ctx, pauseInterval-time.Since(lastPause))
		for i := range c.servers {
			if err := c.probe(ctx, i, "/readyz?settled"); err != nil {
				return err
			}
		}
		ranges, err := c.ranges(ctx)
		if err != nil {
			return err
		}
		c.clients.pause(func() {
			lastPause = time.Now()
			for err = c.compareDigests(ctx, ranges); err != nil && time.Since(lastPause) < maxLag; {
				sleep(ctx, maxLag/10)
				err = c.compareDigests(ctx, ranges)
			}
		})
		return err
	})
}

// replicasOf returns the servers that store a key.
func (c *cluster) replicasOf(ranges []keyRange, key int) []int {
	at := ring.BySlot.Of(c.data.storedKey(key))
	return ranges[slices.IndexFunc(ranges, func(r keyRange) bool { return r.arc.Contains(at) })].servers
}

// awaitRanges waits for any election in progress, and returns the key ranges.
func (c *cluster) awaitRanges(ctx context.Context) (ranges []keyRange, err error) {
	err = c.options.await(ctx, "elections", func(ctx context.Context) (err error) {
		ranges, err = c.ranges(ctx)
		return err
	})
	return ranges, err
}

// verify reads every overwritten key, and a sample of the others, from each of its replicas. The clients must have
// stopped.
func (c *cluster) verify(ctx context.Context) error {
	if err := c.awaitSync(ctx); err != nil {
		return err
	}
	ranges, err := c.awaitRanges(ctx)
	if err != nil {
		return err
	}
	keys := slices.Collect(maps.Keys(c.clients.acked))
	for key := 0; key < c.data.keys; key += max(1, c.data.keys/sampledKeys) {
		keys = append(keys, key)
	}
	stored := make([][]int, len(c.servers))
	for _, key := range keys {
		for _, i := range c.replicasOf(ranges, key) {
			stored[i] = append(stored[i], key)
		}
	}
	return c.ask(func(i int, replica chordv1.ReplicaServiceClient) error {
		return c.verifyReplica(ctx, replica, stored[i])
	})
}

func (c *cluster) verifyReplica(ctx context.Context, replica chordv1.ReplicaServiceClient, keys []int) error {
	ctx, cancel := context.WithTimeout(ctx, c.options.timeout)
	defer cancel()
	stream, err := replica.Batch(ctx)
	if err != nil {
		return err
	}
	// Bound: each reply covers at least one key.
	for seq := uint64(1); len(keys) > 0; seq++ {
		call := &chordv1.ReplicaCall{Seq: seq}
		for _, key := range keys[:min(len(keys), 256)] {
			call.Wants = append(call.Wants, &chordv1.Want{Key: c.data.storedKey(key)})
		}
		if err := stream.Send(&chordv1.ReplicaBatch{Calls: []*chordv1.ReplicaCall{call}}); err != nil {
			return err
		}
		batch, err := stream.Recv()
		if err != nil {
			return err
		}
		if len(batch.GetReplies()) != 1 || len(batch.GetReplies()[0].GetFound()) == 0 {
			return fmt.Errorf("read records: got %v", batch)
		}
		for _, found := range batch.GetReplies()[0].GetFound() {
			if key, value := keys[0], found.GetRecord().GetValue(); !c.clients.allows(key, value) {
				return fmt.Errorf("an acknowledged write is lost: %s is %.20q, but should have the serial number %d", keyName(key), value, c.clients.acked[key])
			}
			keys = keys[1:]
		}
	}
	return nil
}
