// Package scramble lets the simulator overwrite the routing state of a server, to test that the ring converges from
// any state. The hook is here so that package node does not have to export it.
package scramble
