package rehearsal

import (
	"slices"
)

// leastLoad is the number of operations per second below which a ring counts as idle.
const leastLoad = 1

// load rehearses that clients send a multiple of today's operations.
func (m *model) load(factor float64, a *Answer) {
	var operations, sent float64
	var unreported []string
	busiest := -1
	hosts := map[string]int{} // number of servers
	for i, s := range m.Servers {
		if s.Down {
			continue
		}
		operations, sent = operations+s.Reads+s.Writes, max(sent, s.SentBytes)
		hosts[hostOf(s.Addr)]++
		if s.Cores == 0 {
			unreported = append(unreported, s.Addr)
		} else if busiest < 0 || s.CPU/s.Cores > m.Servers[busiest].CPU/m.Servers[busiest].Cores {
			busiest = i
		}
	}
	if operations < leastLoad {
		a.say("The ring is idle, so there is no load to multiply. Ask again under load, or plan with --keys, --size and --operations.")
		a.cannotKnow("what an operation costs")
		return
	}
	a.figure("operations_per_second", Calculated, exactly(factor*operations))
	a.say("At %s times the load, the ring gets %s operations per second.", plain(factor), count(factor*operations))
	if len(unreported) > 0 {
		a.cannotKnow("the CPU use and traffic of " + list(unreported))
	}
	if busiest < 0 {
		a.also("No server reports its CPU use, so whether the ring keeps up cannot be predicted.")
		return
	}
	s := m.Servers[busiest]
	a.figure("busiest_cores_now", Measured, exactly(s.CPU))
	a.figure("busiest_cores", Calculated, Span{s.CPU, unknown, factor * s.CPU})
	a.figure("sent_bytes_per_second", Calculated, Span{sent, unknown, factor * sent})
	a.also("The busiest server, %s, now uses %s of its %s cores. It would need up to %s, and less if more operations are batched.",
		s.Addr, short(s.CPU), short(s.Cores), short(factor*s.CPU))
	if factor*s.CPU > s.Cores {
		a.also("Warning: CPU may limit the ring from %s times today's load.", short(s.Cores/s.CPU))
	}
	a.also("A server would send up to %s/s of RPC traffic.", size(factor*sent))
	if host := hostOf(s.Addr); hosts[host] > 1 {
		shared := 0.0
		for _, other := range m.Servers {
			if hostOf(other.Addr) == host {
				shared += other.CPU
			}
		}
		a.also("%s share the machine %s, and together would need up to %s cores.", plural(hosts[host], "server"), host, short(factor*shared))
	}
	a.say("More load by itself makes no key unavailable, and nothing is copied.")
	m.tellLoadAfterFailure(factor, a)
	a.cannotKnow("latencies", "the limits of the disks and the network", "how fast the data grows", "other programs on these machines")
}

// tellLoadAfterFailure says which failure would put the most load on one server.
func (m *model) tellLoadAfterFailure(factor float64, a *Answer) {
	if slices.Contains(m.down(), true) || m.needed(min(m.Replicas, len(m.Servers))) >= min(m.Replicas, len(m.Servers)) {
		return
	}
	now := m.now.duties(m.data)
	var victim, server int
	worst := 0.0 // share of the server's cores
	m.now.eachFailure(m.data, func(failed, other int, d duty) {
		s := m.Servers[other]
		if before := now[other].work(m.Replicas); s.Cores > 0 && before > 0 {
			if use := factor * s.CPU * d.work(m.Replicas) / before / s.Cores; use > worst {
				victim, server, worst = failed, other, use
			}
		}
	})
	if worst > 0 {
		s := m.Servers[server]
		a.figure("busiest_cores_after_failure", Calculated, Span{s.CPU, unknown, worst * s.Cores})
		a.also("The worst failure would be %s: %s would then need up to %s of its %s cores, if operations are spread like the records.",
			m.Servers[victim].Addr, s.Addr, short(worst*s.Cores), short(s.Cores))
	}
}
