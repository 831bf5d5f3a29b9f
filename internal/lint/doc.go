// Package lint checks the rules that let Chord's core run in virtual time, and a few style conventions. A finding says
// what is wrong and how to fix it, and cites the rule's number in docs/design.md if there is one.
//
// The checks run as a test of this package. A second test runs them on the module in testdata/bad, which violates every
// rule and has a comment with the expected finding on each offending line.
//
// The package also lists the names that the module exports. A third test compares that list with api.txt.
//
// These tests compile the module again, so they belong to the full tier. `.ci/run lint` runs them.
package lint
