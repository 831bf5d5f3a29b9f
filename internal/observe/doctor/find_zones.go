package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// zones holds the running servers of each zone. The ring places replicas as if the servers without a zone formed one
// more zone, whose name here is "".
type zones map[string][]*Process

// zones groups the running servers. It returns nil if the view may lack some of them.
func (x *exam) zones() zones {
	if len(x.members) == 0 || x.cutOffViewpoint() {
		return nil
	}
	z := zones{}
	for i := range x.Processes {
		p := &x.Processes[i]
		if x.server(p.Addr) != p || p.State == Left || slices.Contains(x.away, p) || slices.Contains(x.departed, p) {
			continue
		}
		if p.Zone == "" && p.Seen == 0 && !x.Gossip { // nobody has reported its zone
			return nil
		}
		z[p.Zone] = append(z[p.Zone], p)
	}
	return z
}

func (z zones) names() []string { return slices.Sorted(maps.Keys(z)) }

// String lists the number of servers in each zone.
func (z zones) String() string {
	var parts []string
	for _, name := range z.names() {
		parts = append(parts, fmt.Sprintf("%d in %s", len(z[name]), cmp.Or(name, "no zone")))
	}
	return list(parts)
}

// critical returns the named zones whose loss would leave some keys without a majority of their replicas. It assumes
// that the replicas are spread over the zones as evenly as possible.
func (z zones) critical(replicas int) (names []string) {
	most, placed := 0, 0 // the most replicas of a key in one zone, and the replicas that fit under that limit
	for ; most < replicas && placed < replicas; most++ {
		for _, servers := range z {
			if len(servers) > most {
				placed++
			}
		}
	}
	for _, name := range z.names() {
		if name != "" && min(placed, replicas)-min(len(z[name]), most) <= replicas/2 {
			names = append(names, name)
		}
	}
	return names
}

// risk says which further loss would make keys unavailable, or returns "".
func (z zones) risk(replicas int) string {
	critical := z.critical(replicas)
	if len(critical) == 0 {
		return ""
	}
	return fmt.Sprintf("losing zone %s would make keys unavailable (running servers: %v)", strings.Join(critical, " or "), z)
}

// lostZones returns the zones in which no server responds.
func (x *exam) lostZones(running zones) (names []string) {
	for _, p := range slices.Concat(x.away, x.departed) {
		if p.Zone != "" && len(running[p.Zone]) == 0 {
			names = append(names, p.Zone)
		}
	}
	return distinct(names)
}

func lostZone(x *exam) (all []Finding) {
	z := x.zones()
	if z == nil {
		return nil
	}
	for _, name := range x.lostZones(z) {
		f := Finding{
			What: fmt.Sprintf("zone %s is down", name), Why: "none of its servers responds",
			Do: []Step{{Text: "restart its servers, or add servers in a new zone"}},
		}
		if risk := z.risk(x.members[0].Replicas); risk != "" {
			f.Why += ", and " + risk
		} else if !x.waiting {
			f.Severity = Note
			f.Why += ", but the remaining zones are enough to survive the loss of another one"
		}
		all = append(all, f)
	}
	return all
}

// fewZones also keeps reporting a lost zone after the ring has forgotten that zone's servers.
func fewZones(x *exam) []Finding {
	z := x.zones()
	// With one zone or with fewer than three replicas, the ring is not meant to survive the loss of a zone.
	if len(z) < 2 || x.members[0].Replicas < 3 || len(x.lostZones(z)) > 0 || x.waiting {
		return nil
	}
	risk := z.risk(x.members[0].Replicas)
	if risk == "" {
		return nil
	}
	return []Finding{{
		What: "the ring would not survive the loss of a zone", Why: risk,
		Do: []Step{{Text: "add servers in another zone, or restart some servers there with a new --zone"}},
	}}
}

func noZone(x *exam) []Finding {
	z := x.zones()
	if len(z) < 2 || len(z[""]) == 0 {
		return nil
	}
	return []Finding{{
		What: "some servers have no zone",
		Why:  fmt.Sprintf("--zone is not set on %s, so two replicas of a key may share a failure domain (running servers: %v)", names(z[""]), z),
		Do:   []Step{{Text: "restart those servers one at a time with --zone"}},
	}}
}

func unevenZones(x *exam) []Finding {
	z := x.zones()
	if len(z) < 2 || len(z[""]) > 0 || x.waiting {
		return nil
	}
	bySize := func(a, b string) int { return len(z[a]) - len(z[b]) }
	small, large := slices.MinFunc(z.names(), bySize), slices.MaxFunc(z.names(), bySize)
	replicas := x.members[0].Replicas
	// A single replica is placed without regard to zones, and with no more servers than replicas, each stores everything.
	if 2*len(z[large]) < 3*len(z[small]) || replicas == 1 || len(x.members) <= replicas {
		return nil
	}
	return []Finding{{
		What: "the zones differ in size",
		Why: fmt.Sprintf("replicas are spread over zones, so each server in zone %s stores more data than one in zone %s (running servers: %v)",
			small, large, z),
		Do: []Step{{Text: fmt.Sprintf("add servers to zone %s, or give its servers larger disks", small)}},
	}}
}
