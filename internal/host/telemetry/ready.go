package telemetry

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
)

// Readiness says whether a load balancer should send clients to a process, check by check.
type Readiness []check

// check is one condition. An advisory one is shown, but does not count: a full disk, for example, refuses writes
// everywhere that the key's replicas are, and taking the process away from readers would help nobody.
type check struct {
	name     string
	ok       bool
	advisory bool
	detail   string
}

// settled is the name of a check that only those see who ask for it.
const settled = "settled"

// retryWindow is how long clients retry most writes that a stopped server left unanswered. A server that has just
// started remembers none of those writes, so the next server should not be stopped before this time has passed.
const retryWindow = 1500 * time.Millisecond

// Assess derives the checks from what a process says about itself, and for how long it has been up. outside is why the
// process is no member of its ring; nil if it is one, or does not know.
func Assess(s node.Status, outside error, up time.Duration, draining bool) Readiness {
	serving, agreeing := 0, 0
	var closed []*node.ClosedError
	for _, n := range s.Nodes {
		closed = append(closed, n.Closed...)
		if n.Settled {
			agreeing++
		}
		if n.Serving {
			serving++
		}
	}
	joined := check{name: "joined", ok: s.Ready}
	if outside != nil {
		joined.detail = outside.Error()
	}
	writable := check{name: "store-writable", ok: s.StoreError == nil, advisory: true}
	if s.StoreError != nil {
		writable.detail = s.StoreError.Error()
	}
	clock := check{name: "clock", ok: s.ClockError == nil, advisory: true}
	if s.ClockError != nil {
		clock.detail = s.ClockError.Error()
	}
	// While some keys are open, the process serves them.
	quorum := check{name: "write-quorum", ok: len(closed) == 0, advisory: !s.Shut()}
	switch {
	case len(closed) > 0:
		quorum.detail = describeUnavailable(closed)
	case s.Alone:
		quorum.detail = "single server, keys are not replicated"
	}
	return Readiness{
		joined,
		{name: settled, ok: agreeing == len(s.Nodes) && up >= retryWindow, detail: fmt.Sprintf("%d of %d virtual nodes have their replicas in sync", agreeing, len(s.Nodes))},
		{name: "serving", ok: serving == len(s.Nodes), detail: fmt.Sprintf("%d of %d virtual nodes have joined the ring", serving, len(s.Nodes))},
		{name: "not-draining", ok: !draining},
		writable,
		clock,
		quorum,
	}
}

// describeUnavailable reports the share of the ring that has no quorum, and which servers are missing.
func describeUnavailable(closed []*node.ClosedError) string {
	share, missed := 0.0, []string{}
	for _, c := range closed {
		share += c.Arc.Share()
		missed = append(missed, addressesOf(c.Missed)...)
	}
	slices.Sort(missed)
	if missed = slices.Compact(missed); len(missed) == 0 {
		return fmt.Sprintf("no quorum for %.1f%% of all keys", 100*share)
	}
	return fmt.Sprintf("no quorum for %.1f%% of all keys; missing servers: %s", 100*share, strings.Join(missed, ", "))
}

// OK reports whether the process should get clients.
func (r Readiness) OK() bool {
	for _, c := range r {
		if !c.ok && !c.advisory {
			return false
		}
	}
	return true
}

// ServeHTTP answers /readyz: 200 or 503, with the single checks if the query has "verbose" or something is wrong. With
// "settled" it takes, too, that all replicas agree since the last change: then the next process may be stopped.
func (r Readiness) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if !req.URL.Query().Has("settled") {
		r = slices.DeleteFunc(r, func(c check) bool { return c.name == settled })
	}
	status, word := http.StatusOK, "ready"
	if !r.OK() {
		status, word = http.StatusServiceUnavailable, "not ready"
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	if r.OK() && !req.URL.Query().Has("verbose") {
		fmt.Fprintln(w, word)
		return
	}
	for _, c := range r {
		mark := "[+]"
		switch {
		case !c.ok && c.advisory:
			mark = "[!]"
		case !c.ok:
			mark = "[-]"
		}
		if c.detail == "" {
			fmt.Fprintf(w, "%s %s\n", mark, c.name)
			continue
		}
		fmt.Fprintf(w, "%s %s: %s\n", mark, c.name, c.detail)
	}
	fmt.Fprintln(w, word)
}
