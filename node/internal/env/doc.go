// Package env holds what all packages of a server share: its identity, settings and timers, RPC helpers, the set of
// suspected peers, and the throttling that keeps background work from delaying clients.
//
// It knows nothing about ring order or ownership. Start with Env and Env.CallRing.
//
// # Invariants
//
//   - Every RPC that goes through this package has a timeout.
//   - A timeout makes a peer suspected only if a ring RPC has waited for all of Config.RingTimeout. Timeouts of shorter
//     attempts and of data RPCs do not, and neither does a canceled caller or a pause of this server. Otherwise a lost
//     message or a slow disk would remove a live server from the ring.
//   - A suspicion ends with the next successful RPC to the peer, or when it expires.
//   - Every and After start no function once the server has stopped.
//
// # Files
//
//   - env.go: Env, the phases of a server, and quorum sizes.
//   - place.go: the ring positions of keys.
//   - call.go: RPC timeouts, retries and suspicion.
//   - hedge.go, state_hedge.go: hedged requests. state_delays.go lets them share one timer.
//   - timers.go: periodic and delayed tasks.
//   - agreed.go: the time on which the servers agree.
//   - disposable.go: the tombstones that may be purged early.
//   - pace.go, state_latencies.go, state_turns.go: the throttling of background transfers.
//   - note.go: trace events for the consistency checker.
//   - state_latch.go: the latch with which an election waits for the writes in flight.
//   - addrset.go, state_lapsing.go: sets of addresses, without and with expiry.
package env
