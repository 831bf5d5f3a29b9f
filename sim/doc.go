// Package sim runs package node, the protocol code of chordd, in virtual time. It simulates any number of servers,
// their machines, disks and clocks, and the network between them, in one program. A seed determines the whole run.
//
// The simplest entry point is [Run], which executes a [Scenario]. [Explore] runs a small [Drill] under many different
// event orders. For full control, build a [World].
//
// A World is one simulation, with one event queue and one virtual clock. Each simulated server is a node.Process whose
// Peers, Runtime and Store are provided by the simulator, and each node is one position of a server on the ring (a
// virtual node). Only one piece of code runs at a time. Code that blocks runs as a task: the simulator suspends the
// task and resumes it on the event that it waits for. Code that never blocks runs inside the event loop, and timers are
// plain events. Every executed event is a [Step]. The checksum of a run covers all its steps, so two runs with the same
// options and the same harness have the same checksum on any machine.
//
// The harness is the code that drives a World. It creates hosts ([World.AddHost], [World.Bootstrap]), injects faults
// ([Host.Crash], [Host.Pause], [Net.Partition]) and advances time ([World.Run]). The harness can act between two calls
// of Run, or from its own tasks inside the world ([World.Go], [World.At]), which may block in [World.Sleep],
// [Host.Call] or [Host.Join]. A method of node.Process that waits for other servers must be called from a task of its
// host, that is, inside [Host.Go] or [Host.Call]. Those tasks end if the host crashes.
//
// A World and everything that belongs to it must be used by one goroutine at a time. Worlds share no state, so several
// can run in parallel.
package sim
