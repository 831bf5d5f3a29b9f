// Package released tests that programs written against a release keep working.
//
// Its tests use every exported name of every importable package with its released type, and compare constants and error
// identities with their released values. tools/releasedgen generates all test files except released_test.go.
//
// The directory testdata lists the released commands, flags, metrics and HTTP routes. The tests of the programs check
// those lists, because no other package can import a program.
package released
