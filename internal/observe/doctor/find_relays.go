package doctor

import (
	"maps"
	"slices"
	"strings"

	basenet "github.com/chordkv/chord/internal/base/network"
)

// natSection is the section about guests and their relays.
const natSection = "peer-to-peer.md#firewalls-and-nat"

func noRelay(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		return p.found("accepts no connections, and has no relay", p.RelayError,
			Step{Text: "check this peer's network, and start a peer that accepts connections"},
			Step{Text: "if all such peers are gone or have new addresses, restart this peer with --join set to a reachable one"},
		), p.RelayError != ""
	})
}

// guestsByRelays groups the guests that have the same relays. Each key is a list of addresses, separated by spaces.
func (x *exam) guestsByRelays(wanted func(relays int) bool) map[string][]string {
	groups := map[string][]string{}
	for _, p := range x.members {
		if wanted(len(p.Relays)) {
			key := strings.Join(p.Relays, " ")
			groups[key] = append(groups[key], p.Addr)
		}
	}
	return groups
}

func soleRelay(x *exam) (all []Finding) {
	groups := x.guestsByRelays(func(relays int) bool { return relays == 1 })
	for _, relay := range slices.Sorted(maps.Keys(groups)) {
		f := Finding{
			Addr: relay, What: relay + " is the only relay of " + count(len(groups[relay]), "peer"),
			Why: "while it is down, nobody can reach " + strings.Join(groups[relay], ", "),
			Do: []Step{
				{Text: "keep that peer running"},
				{Text: "for a second relay, forward TCP port 7400 to another peer, and restart it with --advertise PUBLIC-HOST:7400"},
			},
		}
		if i := slices.IndexFunc(x.members, func(p *Process) bool { return p.Addr == relay }); i >= 0 {
			f.Process = x.members[i].ID
		}
		all = append(all, f)
	}
	return all
}

func relayed(x *exam) []Finding {
	groups := x.guestsByRelays(func(relays int) bool { return relays > 1 })
	guests, routes := 0, []string(nil)
	for _, relays := range slices.Sorted(maps.Keys(groups)) {
		guests += len(groups[relays])
		routes = append(routes, strings.Join(groups[relays], ", ")+" through "+and(strings.Fields(relays)))
	}
	if guests == 0 {
		return nil
	}
	return []Finding{{
		What: count(guests, "peer") + " " + isOrAre(guests) + " reached through relays", Why: strings.Join(routes, "; "),
		Do: []Step{{Text: "keep at least one relay of each peer running"}},
	}}
}

// seed returns the address through which a new server can join the ring of p. Nobody can join through a guest, so a ring
// that has only guests first needs the returned steps.
func (x *exam) seed(p *Process) (addr string, first []Step) {
	if len(p.Relays) > 0 {
		return p.Relays[0], nil
	}
	for _, m := range append([]*Process{p}, x.members...) {
		if !basenet.IsGuest(m.Addr) {
			return m.Addr, nil
		}
	}
	const public = "PUBLIC-HOST:7400"
	return public, []Step{{On: p.machine(), Text: "make this guest reachable: forward TCP port 7400 to it, and restart it with --advertise " + public}}
}
