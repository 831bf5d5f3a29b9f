//go:build invariants

package mutant

// Invariants enables costly checks of a server's own state, and makes the server panic when a check fails.
const Invariants = true
