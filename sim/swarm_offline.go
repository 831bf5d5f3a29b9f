package sim

import "time"

// drawOffline makes the peers of a variant work offline. Nights cause restarts with nobody in reach, and handoffs. The
// outages that chance would rarely arrange come before the first night.
func (s *Scenario) drawOffline(r *Rand) {
	const start = 20 * time.Second
	s.Node.WorkOffline = true
	order := make([]int, s.Nodes)
	for i := range order {
		j := r.IntN(i + 1)
		order[i], order[j] = order[j], i
	}
	var staged []Fault
	undisturbed := false
	switch r.IntN(4) {
	case 0: // Other faults would take the quorum from the few peers that remain.
		staged, undisturbed = s.droppedPeersMeet(r, order, start), true
	case 1:
		staged = s.interruptedReplays(r, order[:1+r.IntN(s.Nodes/2)], start)
	case 2: // One peer stays awake, or half of them do.
		asleep := []int{s.Nodes - 1, s.Nodes / 2}[r.IntN(2)]
		staged = []Fault{{Kind: FaultPause, At: start, For: 5 * s.Node.ForgetDead, Nodes: order[:asleep]}}
	}
	end := time.Duration(0)
	for _, f := range staged {
		end = max(end, f.At+f.For)
	}
	if end > s.Duration*2/3 { // The nights need time too.
		staged, end = nil, 0
	}
	for i := range s.Churn {
		if c := &s.Churn[i]; c.Until == 0 {
			c.From = max(c.From, end)
		}
	}
	for i := range s.Faults {
		if f := &s.Faults[i]; f.Until == 0 && undisturbed {
			f.At = max(f.At, end)
		}
	}
	s.Faults = append(s.Faults, staged...)

	// The clients of every peer must often read the keys that they and the other side have written.
	const keys = 6
	retries := 2 * r.IntN(2)
	s.Workload = append(s.Workload,
		Workload{Op: OpPut, Rate: 0.6, Keys: keys, Retries: retries},
		Workload{Op: OpDelete, Rate: 0.1, Keys: keys, Retries: retries},
		Workload{Op: OpGet, Rate: 2, Keys: keys, Retries: retries})
	if r.chance(0.5) {
		s.drawWrongClocks(r, order)
	}
	if r.chance(0.5) && s.Nodes > 2 { // about two departures
		s.Churn = append(s.Churn, Churn{Kind: ChurnPoisson, From: max(start, end), Leaves: rounded(2 / s.Duration.Seconds()), Floor: max(2, s.Nodes-2)})
	}
}

// drawWrongClocks makes one or two clocks wrong for a while. Some keys are often read while their TTLs run.
func (s *Scenario) drawWrongClocks(r *Rand, order []int) {
	offsets := []time.Duration{time.Second, 10 * time.Second, time.Minute, 2 * time.Hour, 11 * time.Hour}
	for range 1 + r.IntN(2) {
		f := Fault{Kind: FaultClock, At: stretched(r, s.Duration/6), For: stretched(r, s.Duration/3), Nodes: []int{order[r.IntN(len(order))]}}
		f.Offset = offsets[r.IntN(len(offsets))] * time.Duration(2*r.IntN(2)-1)
		s.Faults = append(s.Faults, f)
		if r.chance(0.5) { // The peer restarts with that clock, and has nobody to ask.
			s.Faults = append(s.Faults,
				Fault{Kind: FaultCrash, At: f.At, For: 15 * time.Second, Nodes: f.Nodes},
				Fault{Kind: FaultPartition, At: f.At, For: 45 * time.Second, Nodes: f.Nodes})
		}
	}
	s.Workload = append(s.Workload, Workload{Op: OpPut, Rate: 0.3, Keys: 6, TTL: 40 * time.Second})
}

// droppedPeersMeet stops most peers in turn, slowly enough for the others to keep their quorum. They then return
// together, but do not reach the others at first.
func (s *Scenario) droppedPeersMeet(r *Rand, order []int, at time.Duration) (faults []Fault) {
	const most = 4 // turns
	kind := []string{FaultPause, FaultCrash}[r.IntN(2)]
	staying := min(2+r.IntN(2), max(s.Nodes-2, 1))
	gone := 0
	for turn := 0; turn < most && s.Nodes-gone > staying; turn++ {
		left := s.Nodes - gone
		count := min(max((left-1)/2, 1), 2, left-staying) // a minority of any replica set
		faults = append(faults, Fault{Kind: kind, At: at, Nodes: order[gone : gone+count]})
		gone, at = gone+count, at+s.Node.ForgetDead*3/2
		if left-count < s.Node.Replicas { // No peer replaces them, so the ring waits before it drops them.
			at += 3 * s.Node.ForgetDead
		}
	}
	for i := range faults {
		faults[i].For = at + time.Second - faults[i].At
	}
	apart := []string{FaultPartition, faultReject}[r.IntN(2)]
	return append(faults, Fault{Kind: apart, At: at, For: 5 * s.Node.ForgetDead, Nodes: order[:gone]})
}

// interruptedReplays cuts peers off several times. They have the network for only a few seconds in between.
func (s *Scenario) interruptedReplays(r *Rand, peers []int, at time.Duration) (faults []Fault) {
	for range 4 {
		f := Fault{Kind: FaultPartition, At: at, For: 3 * s.Node.ForgetDead, Nodes: peers}
		faults, at = append(faults, f), at+f.For+stretched(r, 3*time.Second)
	}
	return faults
}
