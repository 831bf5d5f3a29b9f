package experiment

import (
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim"
)

// protocol is one of the protocols that the experiments on network faults compare.
type protocol struct {
	name          string
	paper, gossip bool
}

func protocols() []protocol {
	return []protocol{{name: "paper's protocol", paper: true}, {name: "ours"}, {name: "ours with gossip", gossip: true}}
}

// protocolNote describes the protocols in a report.
const protocolNote = "The paper's protocol is the preset \"paper\", but with our successor list length and our " +
	"maintenance intervals of one second instead of 30, so that only the rules differ. Every message takes 5 ms."

func (c protocol) config() node.Config {
	ours := sim.DefaultOptions().Config
	if !c.paper {
		return ours
	}
	var s sim.Scenario
	s.UsePreset(sim.PresetPaper)
	s.Node.Successors = ours.Successors
	s.Node.StabilizeInterval, s.Node.FixFingersInterval = ours.StabilizeInterval, ours.FixFingersInterval
	return s.Node
}

// options returns the options of a world whose servers run the protocol and store no data.
func (c protocol) options(seed uint64) sim.Options {
	o := sim.DefaultOptions()
	o.Seed, o.Config, o.Bare, o.Latency = seed, c.config(), true, sim.Constant(5*time.Millisecond)
	o.Gossip = sim.DefaultGossip()
	o.Gossip.On = c.gossip
	return o
}
