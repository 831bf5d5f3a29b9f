package doctor

import "fmt"

// Load describes a server's admission of client requests.
type Load struct {
	Overloaded bool `json:"overloaded"` // requests have had to wait for several seconds in a row
	Waiting    int  `json:"waiting"`
}

// overloaded reports the servers whose clients send more than the ring can execute.
func overloaded(x *exam) []Finding {
	return x.each(func(p *Process) (Finding, bool) {
		why := fmt.Sprintf("its clients send requests faster than the ring executes them (waiting now: %d)", p.Load.Waiting)
		return p.found("is overloaded", why,
			Step{Text: "find the busiest clients and keys with chord top, and reduce their load"},
			Step{Text: "or add servers or CPU, unless a single key or hash tag has most of the load"},
		), p.Load.Overloaded
	})
}
