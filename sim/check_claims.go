package sim

import (
	"fmt"
	"slices"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// servedBallots records the ballots under which a replica has served owners.
type servedBallots struct {
	by      node.Member
	ballots map[ring.ID]node.Ballot // by key position: the newest ballot under which the replica has stored or read the key
}

// checkBallotOrder checks that a replica never serves a key under an older ballot after serving it under a newer one.
func (c *Checker) checkBallotOrder(h *Host, by node.Ballot, records []node.Record, wants []node.Want, err error) {
	if !c.checks.Data || err != nil || h.Number() >= len(c.hosts) {
		return
	}
	k := &c.hosts[h.Number()].servedBallots
	if m := memberOf(h); k.by != m {
		*k = servedBallots{m, make(map[ring.ID]node.Ballot)}
	}
	check := func(at ring.ID, key []byte) {
		switch last := k.ballots[at]; {
		case last.Newer(by):
			c.report(CheckTitle, fmt.Sprintf("%s accepted ballot %v for key %q (position %v) after it had accepted the newer ballot %v", addrOf(h.Number()), by, key, at.Short(), last), h.Number())
		case by.Newer(last):
			k.ballots[at] = by
		}
	}
	for i := range records {
		check(records[i].Place, records[i].Key)
	}
	for i := range wants {
		check(c.placement.Of(wants[i].Key), wants[i].Key)
	}
}

// promisesChanged checks, after a host's promises have changed, that no key range is owned under two ballots. The check
// is skipped with Config.ForgetDead, because each side of a partition may then give up on the other.
func (c *Checker) promisesChanged(h *Host) {
	if !c.checks.Data && c.checks.Serves == 0 || c.w == nil || h.Number() >= len(c.hosts) { // a new host is looked at when it is scanned
		return
	}
	k := &c.hosts[h.Number()]
	was := k.promises
	k.promises, _ = h.Store().Deeds() // a store in memory never fails
	if !c.checks.Data || c.cfg.ForgetDead > 0 {
		return
	}
	for _, d := range k.promises {
		if i, same := findPromise(was, d.Arc.Through); same && was[i].Arc == d.Arc && was[i].Promised == d.Promised && was[i].Settled == d.Settled && was[i].Filled == d.Filled {
			continue
		}
		if a, b := c.majorities(d.Arc.Through); !b.IsZero() {
			c.report(CheckTitle, fmt.Sprintf("two owners are elected at once: ballots %v and %v both own position %v", a, b, d.Arc.Through.Short()), h.Number())
			return
		}
	}
}

func findPromise(promises []node.Promise, through ring.ID) (i int, found bool) {
	return slices.BinarySearchFunc(promises, through, func(d node.Promise, id ring.ID) int { return d.Arc.Through.Compare(id) })
}

// keeps reports whether a host is a complete replica of a position under the ballot that owns it. A replica filled
// under a ballot that never won may have to drop its records.
func (c *Checker) keeps(host int, at ring.ID) bool {
	d := c.promiseAt(host, at)
	if d == nil || d.Filled.IsZero() || d.Filled != d.Promised || !slices.ContainsFunc(d.Group, memberOf(c.w.Host(host)).Is) {
		return false
	}
	owner, _ := c.majorities(at)
	return d.Filled == owner
}

// promiseAt returns the promise on a host's disk that covers a position, or nil.
func (c *Checker) promiseAt(host int, at ring.ID) *node.Promise {
	promises := c.hosts[host].promises
	if len(promises) == 0 {
		return nil
	}
	i, _ := findPromise(promises, at)
	if d := &promises[i%len(promises)]; d.Arc.Contains(at) {
		return d
	}
	return nil
}

// support is the set of replicas that back a ballot at a position.
type support struct {
	ballot        node.Ballot
	group, before []node.Member // from its promises; before is empty once any replica knows that the handover is complete
	filled, told  []node.Member // the replicas that have the ballot's records, and those that know the ballot
	over          bool
}

// owns reports whether operations under the ballot can succeed.
func (s *support) owns() bool {
	return isMajority(s.group, s.filled) && (s.over || isMajority(s.before, s.told))
}

func isMajority(group, of []node.Member) bool {
	n := 0
	for _, m := range group {
		if slices.ContainsFunc(of, m.Is) {
			n++
		}
	}
	return 2*n > len(group)
}

// majorities returns up to two ballots that own a position.
func (c *Checker) majorities(at ring.ID) (a, b node.Ballot) {
	var all []support
	for i := range c.hosts {
		d := c.promiseAt(i, at)
		if d == nil || d.Settled.IsZero() || d.Promised != d.Settled {
			continue
		}
		j := slices.IndexFunc(all, func(s support) bool { return s.ballot == d.Settled })
		if j < 0 {
			j, all = len(all), append(all, support{ballot: d.Settled})
		}
		s, m := &all[j], memberOf(c.w.Host(i))
		s.told = append(s.told, m)
		if d.Filled == d.Settled {
			s.filled = append(s.filled, m)
		}
		if s.group = d.Group; len(d.Before) == 0 {
			s.over = true
		} else {
			s.before = d.Before
		}
	}
	for i := range all {
		switch {
		case !all[i].owns():
		case a.IsZero():
			a = all[i].ballot
		default:
			return a, all[i].ballot
		}
	}
	return a, b
}

// memberOf returns the member that the process of a host is, or was, without an address.
func memberOf(h *Host) node.Member {
	return node.Member{Process: slices.MinFunc(h.Identity().Nodes(), ring.ID.Compare), Birth: h.Store().Birth()}
}
