// Command compare measures the throughput of three in-memory chordd servers against a Redis Cluster of three masters
// with one replica each. Redis gets a WAIT after each SET or pipeline of SETs, because chordd also waits for a replica.
// The two systems are measured alternately with the same load, and each command goes to the owner of its key.
//
//	go -C tools/doors run ./compare
package main
