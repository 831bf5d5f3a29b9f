// Package realrun plays a simulated run on real chordd processes, and compares the two.
//
// The package does not interpret a scenario's churn, faults or workload. [Simulate] records what the simulator did,
// [Play] repeats that recording, and [Compare] judges all runs by the same code.
package realrun
