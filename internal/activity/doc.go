// Package activity tracks what a server's clients are doing right now: the rate and latency of their operations, the
// hottest keys and tags, and the slowest commands. It is the one count of operations, which chord top, the dashboard
// and rehearsals all use.
//
// Each protocol reports an operation on the server that received it from the client, so an operation that is forwarded
// counts once. Reporting does not read the clock, and allocates nothing once the Tracker's buffers are in use.
//
// Operations are counted exactly, and keys are sampled (tracker.go) into a top-k sketch (sketch.go). Both start anew
// each second, and a [Snapshot] adds up the last five seconds, so a key that was hot for days hides no newer one.
// [Totals] cover any longer period.
package activity
