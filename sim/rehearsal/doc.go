// Package rehearsal predicts what an event would do to a ring, and how many servers a workload needs. It is the engine
// of "chordsim rehearse".
//
// A [Ring] describes the servers, settings, data and load. It comes from a running ring ([Observation.Ring]), from a
// file ([ParseRing]) or from a capacity plan ([Plan]). [Rehearse] answers with three kinds of figures:
//
//   - Measured figures were read from servers.
//   - Calculated figures follow from the servers' positions and the records in each key range. They use the replica
//     placement of package ring, so their cost does not depend on the number of keys.
//   - Simulated figures say how long clients wait. They come from the servers' own code, which runs in package sim with
//     the real server IDs and zones, but with only a few keys.
//
// Whatever follows from none of these is listed in [Answer.Unknown] instead of being guessed.
package rehearsal
