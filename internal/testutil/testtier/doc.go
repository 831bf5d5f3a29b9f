// Package testtier selects which tests run.
//
// The quick tier is plain `go test ./...`. It covers every part of the product once and takes under three minutes on two
// cores. The full tier, CHORD_FULL=1, adds the slow tests and runs the others at their full size. CHORD_LONG=1 and
// CHORD_EXHAUSTIVE=1 imply the full tier and extend some tests to many minutes.
//
// Call these functions from a test, not from the initializer of a package variable. Go's test cache only records the
// environment variables that are read while tests run, so it would report the quick tier's result for the full tier.
package testtier
