package sim

import (
	"slices"
	"strconv"
)

// partition is a division of all hosts into parts. A host that comes later is drawn a part.
type partition struct {
	part   []int // by number of the host
	shares []float64
	rand   *Rand
}

// partition divides the hosts: those hit from the rest, or all at random by shares.
func (r *runner) partition(f injection) func() {
	p := &partition{shares: f.Shares, rand: f.rng}
	if len(f.hosts) == 0 && len(f.Shares) == 0 {
		p.shares = []float64{0.5, 0.5}
	}
	for i := range r.hosts {
		part := p.draw()
		if slices.ContainsFunc(f.hosts, func(h *Host) bool { return h.Number() == i }) {
			part = 1
		}
		p.part = append(p.part, part)
	}
	p.fillEmptyParts(r.members)
	p.fillEmptyParts(r.remaining()) // if there are fewer members than parts
	return during(&r.faults.partitions, p, r.regroup)
}

// draw returns the part of a host: 0 if the parts have no shares, because they were made of the hosts that were hit.
func (p *partition) draw() int {
	if len(p.shares) == 0 {
		return 0
	}
	u := p.rand.Float64()
	for part, share := range p.shares {
		if u < share {
			return part
		}
		u -= share
	}
	return len(p.shares) - 1
}

// fillEmptyParts moves hosts until each part with a share contains one of the given hosts, or until each of them is
// alone. In a small ring, independent draws often leave a part empty.
func (p *partition) fillEmptyParts(numbers []int) {
	sizes := make(map[int]int)
	for _, n := range numbers {
		sizes[p.part[n]]++
	}
	for part, share := range p.shares {
		if share == 0 || sizes[part] > 0 {
			continue
		}
		movable := slices.DeleteFunc(slices.Clone(numbers), func(n int) bool { return sizes[p.part[n]] == 1 })
		if len(movable) == 0 {
			return
		}
		n := movable[p.rand.IntN(len(movable))]
		sizes[p.part[n]]--
		sizes[part]++
		p.part[n] = part
	}
}

// drawNew returns the part of a new host. If the partition began with fewer hosts than parts, empty parts come first.
func (p *partition) drawNew() int {
	drawn := p.draw()
	if !slices.Contains(p.part, drawn) {
		return drawn
	}
	for part, share := range p.shares {
		if share > 0 && !slices.Contains(p.part, part) {
			return part
		}
	}
	return drawn
}

// separate puts a new host into its part of each partition.
func (r *runner) separate(h *Host) {
	if len(r.faults.partitions) == 0 {
		return
	}
	for _, p := range r.faults.partitions {
		p.part = append(p.part, p.drawNew())
	}
	r.regroup()
}

// regroup tells the network which hosts are in the same part of all partitions.
func (r *runner) regroup() {
	if r.healNet() {
		return
	}
	groups := map[string]int{}
	for i := range r.hosts {
		var key []byte
		for _, p := range r.faults.partitions {
			key = strconv.AppendInt(append(key, ' '), int64(p.part[i]), 10)
		}
		group, ok := groups[string(key)]
		if !ok {
			group = len(groups)
			groups[string(key)] = group
		}
		r.w.Net().Partition(r.w.Host(i), group)
	}
}

// healNet ends all partitions unless a fault still needs one.
func (r *runner) healNet() bool {
	if len(r.faults.partitions) > 0 || r.faults.mutes > 0 {
		return false
	}
	r.w.net.endPartitions()
	return true
}
