// Package sim is a deterministic simulator that runs chordd's protocol code (package node) in virtual time. A single
// program simulates any number of servers, including their machines, disks and clocks and the network between them. A
// seed determines the whole run.
//
// The simplest entry point is [Run], which executes a [Scenario]. [Explore] runs a small [Drill] under many different
// event orders. For full control, build a [World].
//
// A World is one simulation, with one event queue and one virtual clock. Each simulated server is a node.Process whose
// Peers, Runtime and Store are provided by the simulator. A node is one position of a server on the ring (a virtual
// node).
//
// Only one piece of code runs at a time. Code that blocks runs as a task, which the simulator suspends until the
// awaited event occurs. Code that never blocks runs inside the event loop, and timers are plain events. Every executed
// event is a [Step]. The checksum of a run covers all its steps. Running the same code with the same options gives the
// same checksum on any machine.
//
// The harness is the code that drives a World. It creates hosts ([World.AddHost], [World.Bootstrap]), injects faults
// ([Host.Crash], [Host.Pause], [Net.Partition]) and advances time ([World.Run]). The harness can act between two calls
// of World.Run. It can also start harness tasks inside the world ([World.Go], [World.At]). A harness task may block in
// [World.Sleep], [Host.Call] or [Host.Join].
//
// Some methods of node.Process wait for other servers. Call those methods only inside [Host.Go] or [Host.Call], which
// run a task on the server's host. A host's tasks end if the host crashes.
//
// A new kind of fault needs a Fault constant, a function that starts it, and a row in the table in faults_kinds.go. The
// row has everything that the validation and the run need to know about the kind.
//
// A World and everything that belongs to it must be used by one goroutine at a time. Worlds share no state, so several
// can run in parallel.
package sim
