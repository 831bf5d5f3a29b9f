package sim

import "time"

// Traffic is what one host has exchanged with other hosts in the measured part of a run. Sizes are estimated as for
// Count.Bytes. A bridged message counts on each of its hops.
type Traffic struct {
	Up       time.Duration // how long a server ran on the host
	Sent     uint64        // bytes
	Received uint64        // bytes that were sent to the host while its server ran, and were not dropped at once
	Class    string        // empty if the scenario has no classes
}

// resetTraffic discards the traffic of the warm-up.
func (w *World) resetTraffic() {
	for _, h := range w.hosts {
		h.traffic = Traffic{}
		if h.Running() {
			h.traffic.Up = -w.now
		}
	}
}

// traffic returns the traffic of each host.
func (w *World) traffic() []Traffic {
	list := make([]Traffic, len(w.hosts))
	for i, h := range w.hosts {
		list[i] = h.traffic
		if h.Running() {
			list[i].Up += w.now
		}
	}
	return list
}
