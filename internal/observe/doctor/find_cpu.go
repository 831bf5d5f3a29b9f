package doctor

func shortOfCPU(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		why := "it was kept from running most of the time, so other servers own its keys until it has had enough CPU for a while"
		return p.found("is short of CPU", why, Step{On: p.machine(), Text: "raise the server's CPU limit, or move other work off its machine"}), p.ShortOfCPU
	})
}

// asideServers returns how many servers are too slow to own keys. They remain replicas, but are in no successor list.
func (x *exam) asideServers() (n int) {
	for _, p := range x.members {
		if p.ShortOfCPU || p.SlowStore != "" {
			n++
		}
	}
	return n
}
