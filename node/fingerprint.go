package node

import (
	"encoding/binary"
	"math/bits"

	"github.com/chordkv/chord/ring"
)

// Fingerprint returns two hashes of the server's protocol state. A model checker uses the hashes to detect that two
// interleavings lead to the same state.
//
// The first hash covers the state that peers can see, namely each node's links to other nodes. The second hash covers
// running tasks and suspected peers. Neither hash covers clocks, records or remembered addresses. Fingerprint requires
// a Runtime that runs one task at a time.
func (p *Process) Fingerprint() (shown, hidden uint64) {
	b, busy := make([]byte, 0, 512), make([]byte, 0, 128)
	b = append(b, byte(p.env.Phase.Load()))
	for i, n := range p.ring.Nodes {
		s := n.Snap.Load()
		var settled, held, repairing bool
		if p.owner != nil {
			settled, held = p.owner.Nodes[i].Settled()
			repairing = p.owner.Nodes[i].Repairing.Load()
		}
		b = appendRef(b, s.View.Pred)
		b = appendRefs(b, s.View.Succs)
		b = appendRefs(b, n.State.Fingers())
		b = append(b, flag(s.Serving), flag(settled), flag(held))
		busy = appendRef(busy, n.Candidate)
		busy = append(busy, flag(n.Rectifying), flag(repairing), byte(n.Stabilizing.Load()))
	}
	shown, b = fold(b), busy
	for _, addr := range p.env.Suspects.All(p.env.Steady()) {
		b = append(append(b, addr...), 0)
	}
	return shown, fold(b)
}

// fold hashes b one word at a time, for speed: a model checker hashes the state twice at every step. Each word is mixed
// in by a bijection, so a change of any single word changes the result.
func fold(b []byte) uint64 {
	const odd = 0x9e3779b97f4a7c15
	h := uint64(len(b))
	mix := func(word uint64) { h = bits.RotateLeft64((h^word)*odd, 29) * odd }
	for ; len(b) >= 8; b = b[8:] {
		mix(binary.LittleEndian.Uint64(b))
	}
	var rest [8]byte
	copy(rest[:], b)
	mix(binary.LittleEndian.Uint64(rest[:]))
	return h
}

func appendRefs(b []byte, refs []ring.Ref) []byte {
	b = binary.AppendUvarint(b, uint64(len(refs)))
	for i := range refs {
		b = appendRef(b, refs[i])
	}
	return b
}

func appendRef(b []byte, r ring.Ref) []byte {
	return append(append(append(b, r.ID[:]...), r.Addr...), 0) // the address determines the zone
}

func flag(on bool) byte {
	if on {
		return 1
	}
	return 0
}
