package rehearsal

import (
	"maps"
	"slices"

	"github.com/chordkv/chord/ring"
)

// duty is the shares of the keys that a server owns and stores.
type duty struct{ owned, stored float64 }

// work returns the server's share of the work of all operations. How that work divides between an owner and the other
// replicas is not measured, so work assumes the division that is worst for this server.
func (d duty) work(replicas int) float64 { return max(d.owned, d.stored/float64(replicas)) }

func (p *placement) duties(d *distribution) []duty {
	duties := make([]duty, p.servers)
	for i, set := range p.sets {
		share := d.between(p.bounds(i)).share
		duties[set[0]].owned += share
		for _, s := range set {
			duties[s].stored += share
		}
	}
	return duties
}

// eachFailure considers the failure of each single server. For every other server that shares a key range with the
// failed one before or afterward, it calls visit with that server's new duty.
func (p *placement) eachFailure(d *distribution, visit func(failed, other int, after duty)) {
	ranges := make([][]int, p.servers) // that each server stores
	for i, set := range p.sets {
		for _, s := range set {
			ranges[s] = append(ranges[s], i)
		}
	}
	now, view := p.duties(d), make([]ring.Ref, 0, p.successors+1)
	addrs := make([]string, p.servers)
	for i, n := range p.nodes {
		addrs[p.sets[i][0]] = n.Addr
	}
	for failed, stored := range ranges {
		changed := map[int]duty{}
		credit := func(set []int, share float64) {
			for k, s := range set {
				c, ok := changed[s]
				if !ok {
					c = now[s]
				}
				if c.stored += share; k == 0 {
					c.owned += share
				}
				changed[s] = c
			}
		}
		for _, i := range stored {
			share := d.between(p.bounds(i)).share
			credit(p.sets[i], -share)
			credit(p.replicaSet(i, addrs[failed], view), share)
		}
		for _, other := range slices.Sorted(maps.Keys(changed)) {
			if other != failed {
				visit(failed, other, changed[other])
			}
		}
	}
}
