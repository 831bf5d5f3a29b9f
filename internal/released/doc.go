// Package released tests that programs written against a release keep working. It uses every exported name of every
// importable package with its released type, and compares constants and error identities with their released values.
// tools/releasedgen generates all test files except released_test.go.
package released
