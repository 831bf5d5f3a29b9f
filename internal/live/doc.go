// Package live implements the node.Runtime of a real server with goroutines, the system clock and a randomly seeded
// generator. Packages ring and node use none of these directly.
package live
