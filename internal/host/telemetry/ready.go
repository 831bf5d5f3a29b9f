package telemetry

import (
	"cmp"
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

// retryWindow is how long clients retry most writes that a stopped server left unanswered. A server that has just
// started remembers none of those writes, so the next server should not be stopped before this time has passed.
const retryWindow = 1500 * time.Millisecond

// Assess derives the checks from a server's status. outside is why the server is not a member of its ring, if known.
// isolated is the result of node.Process.CheckQuorum.
func Assess(s node.Status, outside, isolated error, draining bool) Readiness {
	serving := 0
	var closed []*node.ClosedError
	for _, n := range s.Nodes {
		closed = append(closed, n.Closed...)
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
	// A server stays ready while it can serve some keys.
	quorum := check{name: "write-quorum", ok: len(closed) == 0 && isolated == nil, advisory: !s.Shut() && isolated == nil}
	switch {
	case len(closed) > 0:
		quorum.detail = describeUnavailable(closed)
	case isolated != nil:
		quorum.detail = isolated.Error()
	case s.Alone:
		quorum.detail = "single server, keys are not replicated"
	}
	return Readiness{
		joined,
		{name: "serving", ok: serving == len(s.Nodes), detail: fmt.Sprintf("%d of %d virtual nodes have joined the ring", serving, len(s.Nodes))},
		{name: "not-draining", ok: !draining},
		writable,
		clock,
		quorum,
	}
}

// WithPortsClosed adds a failed check for a server that has disconnected its clients and has not reopened its ports.
func (r Readiness) WithPortsClosed() Readiness {
	return append(r, check{name: "accepting-clients", detail: "the Redis and memcached ports are closed"})
}

// WithRestore adds a failed check for a server whose ring is being restored from a snapshot.
func (r Readiness) WithRestore(why error) Readiness {
	return append(r, check{name: "restored", detail: why.Error()})
}

// WithSettled adds the check that says whether the next server may be stopped. outOfSync is the result of
// node.Process.CheckReplicas.
func (r Readiness) WithSettled(outOfSync error, up time.Duration, alone bool) Readiness {
	c := check{name: "settled"}
	switch {
	case outOfSync != nil:
		c.detail = outOfSync.Error()
	case up < retryWindow && !alone:
		c.detail = "the server has just started, and clients may still be retrying writes"
	default:
		c.ok, c.detail = true, "all replicas are in sync"
	}
	return append(r, c)
}

// Problem describes the first check that makes the server unready. It returns "" if the server is ready.
func (r Readiness) Problem() string {
	for _, c := range r {
		if !c.ok && !c.advisory {
			return cmp.Or(c.detail, "the check "+c.name+" fails")
		}
	}
	return ""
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
func (r Readiness) OK() bool { return r.Problem() == "" }

// ServeHTTP answers /readyz with 200 or 503. It lists the checks if the query has "verbose" or the server is not ready.
func (r Readiness) ServeHTTP(w http.ResponseWriter, req *http.Request) {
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
