// Package env has what all packages of a process share: its identity, its settings, its timers, its way to call other
// processes, the processes that did not answer lately, and the pauses that its background work makes for the sake of
// clients.
//
// It knows neither the order of the ring nor who owns what. Begin with Env, and with Env.CallRing.
package env
