package replica

import (
	"cmp"

	"github.com/chordkv/chord/node/internal/env"
	"github.com/chordkv/chord/node/kv"
)

// probe handles contract.Peers.Probe.
func (r *Replica) probe(to kv.Member) (kv.Granted, error) {
	if err := r.checkVoter(to); err != nil {
		return kv.Granted{}, err
	}
	resp := r.status()
	resp.TombstoneGrace = cmp.Or(r.Config.TombstoneGrace, kv.KeptForever)
	resp.Headroom, resp.CPU = r.headroom(), r.Lateness.CPU()
	resp.Side, resp.ReachesMost = r.Overseer.Side()
	resp.Awaited = r.Overseer.Awaited()
	return resp, nil
}

// status returns what both a vote and the response to a probe say about the server.
func (r *Replica) status() kv.Granted {
	phase := r.Phase.Load()
	return kv.Granted{
		Member:    r.Self(),
		Last:      r.Clock.Last.Load(),
		Joining:   r.Overseer.Joining(),
		Leaving:   phase == env.Closing,
		Strained:  r.Strained() != nil,
		Repairing: r.Overseer.Repairing(),
	}
}
