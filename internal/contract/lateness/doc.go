// Package lateness defines how failure detectors take into account that a process runs late.
//
// A timeout shows that a peer has failed only if both processes had the chance to run. Every detector therefore adds
// [Signal.Grace] to its timeout, and discards a timeout during which its own process was [Paused]. Package
// internal/load measures the signal. These rules affect only availability.
package lateness
