package sim

import "time"

// Latency models the network delay between hosts. An implementation may use the random number generator that is passed
// to OneWay, but must not keep any other state that makes a delay depend on earlier calls.
type Latency interface {
	// OneWay returns the delay of a message from one host to another. The delay must not be negative. The arguments are
	// the number of the sending host, the number of the receiving host, and the network's random number generator.
	OneWay(from, to int, r *Rand) time.Duration
}

// Net controls the network faults of a World. All of them drop messages silently: the sender gets no
// error until the RPC times out, or until it declares the receiver down.
type Net struct {
	w         *World
	latency   Latency
	loss      float64
	duplicate float64

	groups []int32           // by host; shorter if the rest is in group 0
	muted  []bool            // by host; shorter if the rest is not
	blocks map[[2]int32]bool // from, to
	links  []*linkFault
	cut    bool // any of the four may be in force

	late      lateRequests
	firewalls []*firewall

	distances, lost, duplicated, probes Rand // streams of their own, so that loss does not change the latencies
}

func (n *Net) init(w *World) {
	n.w, n.latency, n.loss, n.duplicate = w, w.options.Latency, w.options.Loss, w.options.Duplicate
	if n.latency == nil {
		n.latency = Constant(50 * time.Millisecond)
	}
	n.probes = stream(w.options.Seed, "link probes", 0)
	n.distances, n.lost, n.duplicated = stream(w.options.Seed, "latency", 0), stream(w.options.Seed, "loss", 0), stream(w.options.Seed, "duplicate", 0)
}

// SetLatency changes the latency model for all later messages.
func (n *Net) SetLatency(l Latency) { n.latency = l }

// SetLoss sets the probability that a message is lost.
func (n *Net) SetLoss(p float64) { n.loss = p }

// SetDuplicate sets the probability that a request arrives twice. The receiver normally executes both copies. However,
// if the request is a client operation that has already been answered, the second copy is not executed. Programs are
// the exception: a server that has run a program also gets its copy, up to 16 seconds later. Half of the affected
// programs are not duplicated, but arrive that late themselves.
func (n *Net) SetDuplicate(p float64) { n.duplicate = p }

// Partition assigns a host to a group, a small non-negative number. Hosts in different groups cannot reach each other,
// and messages in flight between them are lost. All hosts start in group 0.
func (n *Net) Partition(h *Host, group int) {
	n.groups = set(n.groups, h.number, int32(group))
	n.cut = true
	n.w.gossip.repart()
}

// Block starts or stops dropping the messages from one host to another. The opposite direction is not affected.
func (n *Net) Block(from, to *Host, blocked bool) {
	if n.blocks == nil {
		n.blocks = make(map[[2]int32]bool)
	}
	if blocked {
		n.blocks[[2]int32{from.number, to.number}] = true
	} else {
		delete(n.blocks, [2]int32{from.number, to.number})
	}
	n.cut = true
}

// Mute starts or stops dropping all messages that a host sends. The host still receives messages.
func (n *Net) Mute(h *Host, muted bool) {
	n.muted = set(n.muted, h.number, muted)
	n.cut = true
}

// Heal undoes all calls of Partition, Block, Mute, CutLinks and BlockCalls. It does not change message loss,
// duplication or Host.SetSlow.
func (n *Net) Heal() {
	n.links = nil
	n.endPartitions()
}

// endPartitions undoes all calls of Partition, Block and Mute.
func (n *Net) endPartitions() {
	n.groups, n.muted, n.blocks, n.cut = nil, nil, nil, len(n.links) > 0
	n.w.gossip.repart()
}

// Reaches reports whether one host can send messages to another, considering only Partition, Block, Mute and
// CutLinks. It does not check that the hosts are running. See also CanCall.
func (n *Net) Reaches(from, to *Host) bool { return n.reaches(from.number, to.number) }

func (n *Net) reaches(from, to int32) bool {
	switch {
	case !n.cut || from == to:
		return true
	case at(n.muted, from) || at(n.groups, from) != at(n.groups, to):
		return false
	}
	return !n.blocks[[2]int32{from, to}] && !n.linkDrops(from, to, false)
}

// set sets an element of a slice that holds zero values behind its end.
func set[T any](s []T, i int32, v T) []T {
	if grow := int(i) + 1 - len(s); grow > 0 {
		s = append(s, make([]T, grow)...)
	}
	s[i] = v
	return s
}

// at returns an element of a slice that holds zero values behind its end.
func at[T any](s []T, i int32) (v T) {
	if int(i) < len(s) {
		v = s[i]
	}
	return v
}

// transmit returns when a message that is sent now arrives; ok is false if it does not. A process reaches itself at
// once.
func (n *Net) transmit(from, to *Host, m message) (arrival time.Duration, ok bool) {
	w := n.w
	if from == to {
		return w.now, true
	}
	leaves := from.sends(m.size)
	if from.state == running && !m.duplicate { // a refused connection is not traffic of a server
		w.countHop(from, m)
	}
	if n.loss > 0 && n.lost.chance(n.loss) {
		w.stats.Lost++
		return 0, false
	}
	if n.cut && !n.reaches(from.number, to.number) {
		w.stats.Cut++
		return 0, false
	}
	if to.state == running {
		to.traffic.Received += uint64(m.size)
	}
	return leaves + n.distance(from, to, &n.distances), true
}

// distance returns how long a message takes from one host to another.
func (n *Net) distance(from, to *Host, r *Rand) time.Duration {
	d := n.latency.OneWay(int(from.number), int(to.number), r)
	if from.traits != nil || to.traits != nil {
		d = time.Duration(float64(d) * from.slowness() * to.slowness())
	}
	return d
}
