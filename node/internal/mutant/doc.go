// Package mutant provides switches that each disable one safeguard of a server. Mutation tests use them to verify that
// some test fails without each safeguard. Without the build tag mutants, every switch is the constant false, and the
// compiler removes the code behind it.
//
// To see what a safeguard prevents, search for its constant, and run
//
//	go test -tags mutants -run Mutants ./sim ./node
//
// The file mutant.go lists the mutants. The files mutant_on.go and mutant_off.go implement the switch with and without
// the build tag. The list of names in mutant_on.go must have the same order as the constants, and the mutants before
// PromiseIgnored must be those that the simulator detects. The files invariants_on.go and invariants_off.go define the
// constant for the separate build tag invariants.
package mutant
