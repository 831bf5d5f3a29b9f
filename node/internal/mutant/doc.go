// Package mutant provides switches that each disable one safeguard of a server. Mutation tests use them to verify that
// some test fails without each safeguard. Without the build tag mutants, every switch is the constant false, and the
// compiler removes the code behind it.
package mutant
