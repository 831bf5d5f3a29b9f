package node

import (
	"context"
	"slices"

	"github.com/chordkv/chord/ring"
)

// maxAskedSettings is the number of members that greetPeers asks in addition to the seeds.
const maxAskedSettings = 32

// greetPeers returns the handshakes of the members that respond, or nil if one of them lacks Config.PeerToPeer. It also
// asks the servers of the given nodes, so that one misconfigured seed does not spread a setting that can lose writes.
func (j *Joiner) greetPeers(ctx context.Context, seeds []Hello, nodes []ring.Ref) []Hello {
	isOrdinary := func(h Hello) bool { return !h.PeerToPeer }
	if slices.ContainsFunc(seeds, isOrdinary) {
		return nil
	}
	members := slices.Clone(seeds)
	addrs := j.Process.othersIn(nodes)
	for _, g := range j.Greet(ctx, addrs[:min(len(addrs), maxAskedSettings)]) {
		if g.Err == nil && g.Member {
			members = append(members, g.Hello)
		}
	}
	if slices.ContainsFunc(members, isOrdinary) {
		return nil
	}
	return members
}

// safestSettings computes ChosenError.PeerSettings. Where the peers disagree, it takes the value that is least likely to
// lose a write.
func safestSettings(peers []Hello) (safest *PeerSettings) {
	for _, h := range peers {
		s := h.PeerSettings
		if s == nil {
			continue
		}
		if safest == nil {
			safest = new(*s)
		}
		safest.Replicas = max(safest.Replicas, s.Replicas)
		safest.WorkOffline = safest.WorkOffline && s.WorkOffline
		if s.ForgetDead == 0 || safest.ForgetDead == 0 { // 0 waits forever
			safest.ForgetDead = 0
		} else {
			safest.ForgetDead = max(safest.ForgetDead, s.ForgetDead)
		}
	}
	return safest
}
