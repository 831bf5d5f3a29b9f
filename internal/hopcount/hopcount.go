// Package hopcount lets a server's metrics observe the length of its lookups. The hook is here so that package node does
// not have to export it.
package hopcount

// Observe makes a *node.Process call f with the number of answered RPCs of each successful lookup, except for the
// lookups of ring maintenance and repair. It must be called before the process starts. Package node sets the variable
// when it is initialized.
var Observe func(process any, f func(hops int))
