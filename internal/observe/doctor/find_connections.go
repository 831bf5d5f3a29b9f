package doctor

import "fmt"

// tooManyConnections reports the servers that have refused a client, or will refuse the next one.
func tooManyConnections(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		c := p.Connections
		full := c.Limit > 0 && c.Open >= c.Limit
		what, why := "has no connections left for new clients", fmt.Sprintf("it has %d client connections, and its limit is %d", c.Open, c.Limit)
		if !full {
			what = "has refused clients in the last minute"
			why += "; the limits for one token name and for gRPC clients are lower"
		}
		return p.found(what, why,
			Step{Text: "find the applications with the most connections, for example with CLIENT LIST, and shrink their pools"},
			Step{On: p.machine(), Text: "or restart the server with a higher open-file limit (ulimit -n) and enough memory"},
		), full || c.Refusing
	})
}
