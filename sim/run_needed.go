package sim

import (
	"slices"

	"github.com/chordkv/chord/node"
)

// needed returns the numbers of the hosts that have crashed for good, but without which some keys would never have a
// quorum again. A ring cannot heal unless those servers return. A server that has left gracefully is never among them,
// because it has confirmed that the ring does not need it.
//
// The result depends on the disks of all servers, and can grow after a crash: a server may have been made a replica
// without knowing it, and the other replicas may crash later.
func (r *runner) needed() (numbers []int) {
	if !r.s.Revive && r.replicas == nil || r.w.options.Bare {
		return nil
	}
	promises := r.allPromises()
	present := func(m node.Member) bool { return m.Is(memberOf(r.w.Host(hostOf(m)))) }
	gone := func(m node.Member) bool {
		return r.goneForGood(hostOf(m)) && !slices.Contains(numbers, hostOf(m)) || !present(m)
	}
	for _, d := range slices.Concat(promises...) {
		lost := func(m node.Member) bool { return gone(m) || awaitsRefill(m, d, promises) }
		hasQuorum := func(group []node.Member) bool { return isMajority(group, slices.DeleteFunc(slices.Clone(group), lost)) }
		for _, group := range [][]node.Member{d.Group, d.Before} {
			if len(group) == 0 || hasQuorum(group) || r.outdated(d, promises) {
				continue
			}
			for _, m := range group {
				if r.hosts[hostOf(m)].crashed && present(m) && gone(m) && !hasQuorum(group) {
					numbers = append(numbers, hostOf(m))
				}
			}
		}
	}
	return numbers
}

func (r *runner) goneForGood(number int) bool {
	return r.hosts[number].phase == phaseAway && !r.hosts[number].returns
}

// outdated reports whether a server that is not gone knows a later election result than d, for all of d's key range.
// promises holds the promises of each host.
func (r *runner) outdated(d node.Promise, promises [][]node.Promise) bool {
	var newer []node.Promise
	for number, list := range promises {
		for _, e := range list {
			if supersedes(&e, &d) && !r.goneForGood(number) {
				newer = append(newer, e)
			}
		}
	}
	// Bound: each round covers more of the range, from its end backward.
	for rest := d.Arc; ; {
		i := slices.IndexFunc(newer, func(e node.Promise) bool { return e.Arc.Contains(rest.Through) })
		if i < 0 {
			return false
		}
		start := newer[i].Arc.After
		if start == rest.Through || !rest.Contains(start) || start == rest.After {
			return true
		}
		rest.Through, newer = start, slices.Delete(newer, i, i+1)
	}
}
