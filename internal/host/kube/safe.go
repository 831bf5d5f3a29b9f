package kube

import (
	"context"
	"errors"
	"fmt"
	"slices"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// checkRing returns why the ring cannot do without the server that advertises own. It asks every server, because each
// reports only the key ranges that it owns. pods is the number of servers that the ring should have.
func checkRing(ctx context.Context, servers Servers, own string, pods int) error {
	addrs := []string{own}
	// Bound: the servers of the ring, each of which is asked once.
	for i := 0; i < len(addrs); i++ {
		s, err := servers.Status(ctx, addrs[i], true)
		if err != nil {
			return fmt.Errorf("%s does not respond: %w", addrs[i], err)
		}
		if addrs[i] != own && (!s.GetReady() || s.GetDraining()) { // a server drains while it shuts down
			return fmt.Errorf("%s is not serving", addrs[i])
		}
		if err := checkReplicas(s, min(pods, int(s.GetReplicas()))); err != nil {
			return fmt.Errorf("%s: %w", addrs[i], err)
		}
		for _, n := range s.GetNodes() {
			for _, r := range append(slices.Clip(n.GetGroup()), n.GetPredecessor()) {
				if addr := r.GetAddr(); addr != "" && !slices.Contains(addrs, addr) {
					addrs = append(addrs, addr)
				}
			}
		}
	}
	return nil
}

// checkReplicas returns why a server's key ranges do not all have want replicas that are in sync.
func checkReplicas(s *chordv1.StatusResponse, want int) error {
	if s.GetRepair().GetHeld() > 0 {
		return errors.New("a replica is down")
	}
	for _, n := range s.GetNodes() {
		if got := max(len(n.GetGroup()), 1); got < want {
			return fmt.Errorf("a key range has %d of %d replicas", got, want)
		}
		if !n.GetSettled() && !s.GetAlone() {
			return errors.New("replicas are being repaired")
		}
	}
	if s.GetUnsettled() != "" && !s.GetDraining() && !s.GetRestoring() { // such a server always reports that state
		return errors.New(s.GetUnsettled())
	}
	return nil
}
