package kv

// CPU describes the processor time that a server's process has received in the last few seconds.
type CPU struct {
	// Measured is false if the server does not measure the other fields, or has only just started.
	Measured bool
	// Starved is the share of the time, from 0 to 1, in which the process was kept from running.
	Starved float64
	// Used is the average number of processors that the process kept busy.
	Used float64
}
