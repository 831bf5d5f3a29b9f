// Package replay records a simulator run, and turns the recording into one HTML file that plays it offline.
//
// A [Recorder] only reads the simulation, so a recorded run has the same checksum as an unrecorded one:
//
//	recorder := replay.NewRecorder(scenario)
//	result, err := sim.Run(ctx, scenario, recorder.Observe(sim.Observer{}))
//	...
//	page := recorder.Page(result)
//
// The recording is a list of changes to the status, predecessor, successor list and fingers of each node. The page
// applies or undoes these changes to reach any moment. Its source is in the web directory.
package replay
