// Command recovery measures how quickly a ring of real servers gets back to three replicas, at a given size and while
// clients write. docs/internals/benchmarks.md describes the method.
//
// It loads each dataset once and saves the data directories. Every trial starts from a copy of them. The command exits
// with 1 if a result misses its floor or a trial cannot be finished, and with 2 if its arguments are invalid.
package main
