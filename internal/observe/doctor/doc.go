// Package doctor diagnoses a ring: it reports what is wrong, the evidence, and the remedy.
//
// Examine turns a View, which holds what is known about every server, into a Report. The package does no I/O, so
// table-driven tests cover it. Rules lists everything that it can find, and is also the source of the Prometheus alerts
// and of the table of findings in the documentation.
//
// A server that does not respond may have crashed, be paused, or be on the other side of a network partition. Findings
// state what was observed and leave it to the operator to decide that a server is permanently lost.
package doctor
