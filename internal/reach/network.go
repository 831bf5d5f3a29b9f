package reach

import "time"

// Network is a server's connections and timers. A Table calls these methods under its lock. They must therefore not
// block or call the Table, and must never run a callback synchronously.
type Network interface {
	// Now returns the time of a monotonic clock.
	Now() time.Duration
	// After runs f after d, unless the server has stopped.
	After(d time.Duration, f func())
	// Grace is lateness.Signal.Grace.
	Grace(peer string) time.Duration
	// Traffic returns a number that changes whenever the peer sends something on the connections that calls use, and
	// whether any call is waiting.
	Traffic(peer string) (received int64, waiting bool)
	// Ping makes an ordinary call that the peer can answer immediately. The response shows in Traffic.
	Ping(peer string)
	// Probe is like Ping, but uses a new connection, and passes the result to done. The connection goes through the
	// server via, unless via is empty. The peer answers with Table.AdmitProbe. A bridge first checks Table.Bridges, and
	// pings the peer before it connects.
	Probe(peer, via string, timeout time.Duration, done func(Answer))
	// Check is like a Probe through via that ends after the bridge's ping, and so opens no connection to the peer. The
	// result is Accepts or NoAnswer.
	Check(peer, via string, timeout time.Duration, done func(Answer))
	// Reset discards the connections to the peer because the route has changed. The argument how says what happens to
	// the calls in flight.
	Reset(peer string, how Ending)
}

// Answer is the result of a probe.
type Answer uint8

const (
	// NoAnswer means that the connection failed, or that the probe timed out.
	NoAnswer Answer = iota
	// Accepts means that the peer answered.
	Accepts
	// Refuses means that the peer answered that it cannot call back.
	Refuses
)

// Ending says what happens to the calls in flight when a route changes. The peer may have received any of them.
type Ending uint8

const (
	// Fail ends the calls as if the peer had crashed.
	Fail Ending = iota
	// Reroute resends the calls that are safe to retry, using the new route. The other calls end as if they had timed
	// out, because the peer is alive.
	Reroute
	// Drain lets the calls finish, because the old route probably still works. After DrainTime, it acts like Reroute.
	Drain
)

// DrainTime limits the wait for the calls on a replaced route, because nothing watches that route for silence any more.
const DrainTime = time.Second

// Ring is what a Table needs from the ring protocol. The rules for Network apply to these functions too.
type Ring struct {
	// Member reports whether an address belongs to a server of the ring.
	Member func(addr string) bool
	// MayJoin reports whether an address that is not known to be a member's may be that of a joining server, or of a member
	// while this server joins. A broken link to such an address is bridged too. MayJoin may be nil.
	MayJoin func(addr string) bool
	// Bridges returns other servers that may reach the peer; see Around.
	Bridges func(peer string) Candidates
	// Lost is called when calls to the peer begin to fail at once.
	Lost func(peer string)
	// Back is called when the peer can be called again, or by another route.
	Back func(peer string)
}
