// Command failover measures what applications experience when the server that they are connected to fails. It compares
// Chord with Redis Sentinel. "scripts/applications.sh --failover" installs the programs and runs this command, and
// docs/internals/benchmarks.md describes the method.
//
// A trial is one fault in one system. Each trial has its own servers, applications and network namespaces. The trials
// of one fault run at the same time. The command fails if Chord breaks a limit, or if any trial cannot be carried out.
package main
