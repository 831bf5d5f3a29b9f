package doctor

import (
	"fmt"
	"slices"
	"strings"
)

// closed says which keys nobody may decide on, because most of those who keep them are away, and what to do: first what
// loses nothing.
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
	f := Finding{What: part(share) + " can be neither read nor written", Why: "nobody who answers knows who keeps them"}
	if len(missed) > 0 {
		f.Why = "most of the processes that keep them have to take part, and there is no answer from " + list(missed)
	}
	for _, addr := range missed {
		f.Do = append(f.Do, x.restore(addr)...)
	}
	if len(missed) == 0 {
		for _, p := range x.away {
			f.Do = append(f.Do, p.restart())
		}
	}
	if keepers {
		f.Do = append(f.Do, forEach("only if they are lost for good, go on with the copies that are left: writes that only the missing ones have are lost then, "+
			"and all that they take meanwhile if they are alive elsewhere", "recover", at))
	}
	if len(f.Do) == 0 {
		f.Do = []Step{{Text: "start all processes again that the ring has had, with their data"}}
	}
	return []Finding{f}
}

// blocking returns the addresses of those without whom keys are closed.
func (x *exam) blocking() (addrs []string) {
	for _, p := range x.members {
		for _, c := range p.Closed {
			addrs = append(addrs, c.Missed...)
		}
	}
	slices.Sort(addrs)
	return slices.Compact(addrs)
}

// restore says how to have a process back that keeps closed keys.
func (x *exam) restore(addr string) []Step {
	for _, p := range x.away {
		if p.Addr == addr {
			again := p.restart()
			again.Text = strings.Replace(again.Text, "it", addr, 1)
			return []Step{again}
		}
	}
	p := &Process{Addr: addr}
	if slices.ContainsFunc(x.members, func(m *Process) bool { return m.Addr == addr }) {
		return []Step{{On: p.machine(), Text: addr + " is there, but cut off from the others, or without the data that it had: look at its network, and at its log"}}
	}
	return []Step{{On: p.machine(), Text: "start " + addr + " again, with its data"}}
}

// part says how many keys lie on a share of the ring.
func part(share float64) string {
	switch {
	case share < 0.001:
		return "less than 0.1% of all keys"
	case share > 0.999:
		return "all keys"
	}
	return fmt.Sprintf("%.1f%% of all keys", 100*share)
}

// list names processes, but not all of many.
func list(addrs []string) string {
	const most = 5
	if n := len(addrs); n > most {
		return strings.Join(addrs[:most], ", ") + fmt.Sprintf(" and %d more", n-most)
	}
	return strings.Join(addrs, ", ")
}
