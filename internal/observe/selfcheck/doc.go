// Package selfcheck verifies that a running ring's responses are linearizable. Begin in teller.go, where a server
// records its responses for a sample of keys and reports them to other servers. checker.go is the receiving side: it
// merges all records of a key, has package proof check them, and writes a file (wrong.go) if two records contradict
// each other. To show that the check works, each server occasionally injects a wrong record, which must be detected
// (drill.go). turns.go keeps idle servers informed without calls to the checkers, and unexplained.go makes them report when a
// version names them. selfcheck.go wires the parts together.
//
// Operations are ordered without clocks. Within a server, a counter orders the start and end of operations. Between
// servers, the checker's count of reports decides: an operation in report 70 ended before any operation that started on
// a server that had already seen the number 70. Incomplete information can hide a violation, but never causes a false
// alarm.
package selfcheck
