package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// closed reports the keys that are unavailable because a majority of their replicas does not respond. The remedies that
// lose no data come first.
func closed(x *exam) []Finding {
	var at []*Process
	share, keepers, missed := 0.0, false, x.blocking()
	for _, p := range x.members {
		for _, c := range p.Closed {
			share += c.Share
			keepers = keepers || len(c.Keep) > 0
		}
		if len(p.Closed) > 0 {
			at = append(at, p)
		}
	}
	if len(at) == 0 {
		return nil
	}
	f := Finding{What: "quorum lost: " + part(share) + " are unavailable", Why: "no responding server knows which servers hold their replicas"}
	if len(missed) > 0 {
		f.Why = "reads and writes need a majority of a key's replicas, and there is no response from " + list(missed)
	}
	for _, addr := range missed {
		f.Do = append(f.Do, x.restore(addr)...)
	}
	if len(missed) == 0 {
		for _, p := range x.away {
			f.Do = append(f.Do, p.restart(p.Addr))
		}
	}
	if keepers {
		f.Do = append(f.Do, forEach("only if the missing servers are permanently lost, continue with the surviving replicas. This loses writes that reached only "+
			"the missing servers and, if those are still running behind a network partition, any writes that they accept from now on", "recover", at))
	}
	if len(f.Do) == 0 {
		f.Do = []Step{{Text: "start every server that belonged to the ring, each with its data directory"}}
	}
	return []Finding{f}
}

// blocking returns the addresses of the servers whose absence makes keys unavailable.
func (x *exam) blocking() (addrs []string) {
	for _, p := range x.members {
		for _, c := range p.Closed {
			addrs = append(addrs, c.Missed...)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// restore returns the step that brings back a server that holds replicas of unavailable keys.
func (x *exam) restore(addr string) []Step {
	for _, p := range x.away {
		if p.Addr == addr {
			return []Step{p.restart(addr)}
		}
	}
	p := &Process{Addr: addr}
	if slices.ContainsFunc(x.members, func(m *Process) bool { return m.Addr == addr }) {
		return []Step{{On: p.machine(), Text: addr + " is running, but is partitioned from the other servers or has lost its data; check its network and its log"}}
	}
	return []Step{{On: p.machine(), Text: "start " + addr + " with its data directory if it is not running; otherwise check the network"}}
}

// part describes a share of the ring as a share of the keys.
func part(share float64) string {
	switch {
	case share < 0.001:
		return "less than 0.1% of keys"
	case share > 0.999:
		return "all keys"
	}
	return fmt.Sprintf("%.1f%% of keys", 100*share)
}

// list joins addresses, abbreviating a long list.
func list(addrs []string) string {
	const most = 5
	if n := len(addrs); n > most {
		return strings.Join(addrs[:most], ", ") + fmt.Sprintf(" and %d more", n-most)
	}
	return strings.Join(addrs, ", ")
}
