package owner

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/node/kv"
)

// A small peer-to-peer ring has no spare server to replace a replica, and no operator to remove one. A peer that never
// returns would keep its vote forever, and count against every quorum. This file takes such a replica out of its set.
//
// That is safe whatever the silence means, because it is an ordinary change of the replica set (reconfigure.go). A
// majority of the old set stores the new set before the owner uses it. Any majority that the dropped peers form among
// themselves thus contains a peer that names a newer set, in which they have no quorum. A set of two needs both replicas
// to elect anything, so silence never leaves a write on a single disk. drop_peers_model_test.go checks both claims.
//
// The cost is availability. A dropped peer cannot restore a quorum by returning, so the ring then needs a forced
// election. The rules below keep that rare:
//
//  1. A replica stays until it has been silent for longer than a restart takes (mutant SilentDroppedEarly). Without
//     Config.ForgetDead it stays for good, because no election would be forced.
//  2. Two replicas remain, and enough for the configured quorums (mutant SilentBelowQuorum).
//  3. A handoff that shrinks the set drops all silent replicas at once, if rule 2 allows that. If the running replicas
//     would not be a majority of the new set, the leaving one stays in it, and restores the quorum when it restarts.
//     Otherwise the set might never have a quorum again (mutant SilentOutlastsHandoff).

// silenceFactor times Config.ForgetDead is how long a silent peer keeps its vote.
const silenceFactor = 3

// shrinkage decides which silent replicas stay in the next replica set of a peer.
type shrinkage struct {
	config  *kv.Config
	grace   time.Duration
	silence func(kv.Member) time.Duration // zero for a replica that responds
	leaving bool                          // a replica is handing off its data
}

// next returns the set that replaces group, given the set that any other ring would choose. If wait is not zero, the
// result may change after that time.
func (s shrinkage) next(group, target []kv.Member) (next []kv.Member, wait time.Duration) {
	cfg := s.config
	without := func(limit time.Duration) []kv.Member {
		return slices.DeleteFunc(slices.Clone(target), func(m kv.Member) bool { return s.silence(m) > limit })
	}
	enough := func(rest []kv.Member) bool {
		return len(rest) >= max(2, cfg.WriteQuorum, cfg.ReadQuorum) || mutant.SilentBelowQuorum.On()
	}
	responding := without(0)
	if s.leaving && len(target) < len(group) {
		if mutant.SilentOutlastsHandoff.On() {
			return target, 0
		}
		if enough(responding) {
			return responding, 0
		}
	}
	next = target
	if cfg.ForgetDead > 0 && !mutant.SilentKept.On() || mutant.SilentDroppedEarly.On() {
		patience := max(silenceFactor*min(cfg.ForgetDead, math.MaxInt64/silenceFactor), s.grace)
		if mutant.SilentDroppedEarly.On() {
			patience = 0
		}
		if rest := without(patience); enough(rest) {
			next = rest
		}
		for _, m := range next {
			if silence := s.silence(m); silence > 0 && silence <= patience {
				wait = min(max(patience-silence, cfg.SettleDelay), cmp.Or(wait, patience))
			}
		}
	}
	if 2*len(responding) <= len(next) { // Nobody could complete a change to this set.
		return group, 2 * cfg.SettleDelay
	}
	return next, wait
}
