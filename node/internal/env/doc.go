// Package env holds what all packages of a server share: its identity, settings and timers, RPC helpers, the set of
// suspected peers, and the throttling that keeps background work from delaying clients.
//
// It knows nothing about ring order or ownership. Start with Env and Env.CallRing.
package env
