package doctor

import "fmt"

// allPeers is the PromQL for the number of replicas with which a small peer-to-peer ring is healthy: one on each peer, and
// at least two. It is --replicas in a larger ring, and has no value in a ring of other servers.
const allPeers = "(clamp_min(max by (job) (chord_node_group_size), 2) and min by (job) (chord_peer_to_peer) == 1)"

// peersHaveAllKeys reports whether a peer-to-peer ring has fewer peers than --replicas, but at least two, and each of them
// is in sync with every key. That is as healthy as a ring of its size can be.
func (x *exam) peersHaveAllKeys() bool {
	r, peers := &x.replicas, len(x.members)
	return x.peerToPeer() && peers >= 2 && len(r.owners) == peers && r.smallest == peers && len(r.behind) == 0 && r.unowned == 0
}

// fewPeers is the note for such a ring.
func (x *exam) fewPeers() Finding {
	f := Finding{
		Severity: Note,
		What:     DescribeShortSet(len(x.members), x.wantedReplicas()),
		Why:      fmt.Sprintf("the ring has only %d peers, and each of them has every key", len(x.members)),
		Do:       x.more(x.members[0], 1),
	}
	f.Do[0].Text = "if you want another replica, " + f.Do[0].Text
	return f
}
