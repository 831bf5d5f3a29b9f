package sim

import (
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// connectivity records which servers reach each other at one moment. Two servers reach each other if they can call each
// other in both directions, directly or through one other server. Only servers that have joined the ring and are not
// paused count. The record is derived from the network's faults, and not from what the servers believe.
type connectivity struct {
	w       *World
	reaches [][]bool // by host numbers
}

func (r *runner) connectivity() *connectivity {
	n := len(r.hosts)
	up := func(i int) bool {
		return (r.hosts[i].phase == phaseMember || r.hosts[i].phase == phaseLeaving) && !r.w.hosts[i].paused
	}
	links := make([][]int, n) // including the link of each server to itself
	for a := range n {
		for b := range n {
			if up(a) && up(b) && r.w.net.canCall(int32(a), int32(b)) && r.w.net.canCall(int32(b), int32(a)) {
				links[a] = append(links[a], b)
			}
		}
	}
	c := &connectivity{w: r.w, reaches: make([][]bool, n)}
	for a := range n {
		c.reaches[a] = make([]bool, n)
		for _, via := range links[a] {
			for _, b := range links[via] {
				c.reaches[a][b] = true
			}
		}
	}
	return c
}

func (c *connectivity) reach(a, b int) bool {
	return a < len(c.reaches) && b < len(c.reaches) && c.reaches[a][b]
}

// newestPromise returns the latest election result for a position among the servers that a host reaches, or nil.
func (c *connectivity) newestPromise(checker *Checker, from int, at ring.ID) (newest *node.Promise) {
	for host := range checker.hosts {
		d := checker.promiseAt(host, at)
		if d == nil || !c.reach(from, host) {
			continue
		}
		if newest == nil || d.Settled.Newer(newest.Settled) || d.Settled == newest.Settled && len(d.Before) == 0 {
			newest = d
		}
	}
	return newest
}

// hasQuorum reports whether a host reaches a majority of the replicas of a position, and those replicas reach each
// other. While the replica set is changing, that must hold for the old set too.
func (c *connectivity) hasQuorum(checker *Checker, from int, at ring.ID) bool {
	d := c.newestPromise(checker, from, at)
	if d == nil {
		return false
	}
	var reached []node.Member
	for _, m := range slices.Concat(d.Group, d.Before) {
		if host := hostOf(m); c.reach(from, host) && m.Is(memberOf(c.w.Host(host))) {
			reached = append(reached, m)
		}
	}
	for _, a := range reached {
		peers := slices.DeleteFunc(slices.Clone(reached), func(b node.Member) bool { return !c.reach(hostOf(a), hostOf(b)) })
		if isMajority(d.Group, peers) && (len(d.Before) == 0 || isMajority(d.Before, peers)) {
			return true
		}
	}
	return false
}

// hostOf returns the number of the host at a member's address.
func hostOf(m node.Member) int {
	number, _ := numberOf(m.Addr)
	return int(number)
}

func hostsOf(members []node.Member) (numbers []int) {
	for _, m := range members {
		numbers = append(numbers, hostOf(m))
	}
	return numbers
}
