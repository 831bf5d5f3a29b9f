package sim

import (
	"math"
	"time"
)

// Row is one row of a run's time series and describes one interval. Counts, rates and means cover the whole interval.
// The other fields are sampled at the end of the interval.
type Row struct {
	At   time.Duration // virtual time at the end of the interval
	Live int           // servers in the ring

	Joins, Leaves, Crashes int // a restart counts as a join

	LookupsRight  int
	LookupsWrong  int
	LookupsFailed int
	MeanHops      float64       // successful RPCs per lookup that returned an owner
	MeanTimeouts  float64       // unanswered RPCs per lookup that returned an owner
	LookupP50     time.Duration // latency of lookups that returned an owner
	LookupP90     time.Duration
	LookupP99     time.Duration

	OpsDone    int // operations other than lookups that succeeded
	OpsUnknown int // writes that may or may not have taken effect
	OpsFailed  int
	OpP50      time.Duration // latency of successful operations
	OpP90      time.Duration
	OpP99      time.Duration

	Messages  float64 // messages that a live server sent per second, on average
	Bytes     float64 // estimated bytes that a live server sent per second, on average; see Count.Bytes
	WireBytes float64 // protobuf bytes that a live server sent per second; 0 if Options.Wire is nil

	Steps   float64 // steps executed per second of virtual time
	Pending int     // events in the queue
	Tasks   int     // suspended tasks

	Keys KeyState
}

// Column describes one column of a run's time series. The field named "Of" is a function that extracts the column's
// value from a [Row].
type Column struct {
	Name string // name in CSV and JSON files
	Unit string // s, 1/s, B/s or empty
	Doc  string
	Of   func(Row) float64
}

// Columns returns the columns of a run's time series, in order. A mean or a latency is NaN in a row that has no
// sample of it.
func Columns() []Column {
	seconds := func(f func(Row) time.Duration) func(Row) float64 {
		return func(r Row) float64 { return f(r).Seconds() }
	}
	count := func(f func(Row) int) func(Row) float64 {
		return func(r Row) float64 { return float64(f(r)) }
	}
	sampled := func(samples func(Row) int, f func(Row) float64) func(Row) float64 {
		return func(r Row) float64 {
			if samples(r) == 0 {
				return math.NaN()
			}
			return f(r)
		}
	}
	answered := func(r Row) int { return r.LookupsRight + r.LookupsWrong }
	done := func(r Row) int { return r.OpsDone }
	return []Column{
		{"time", "s", "virtual time at the end of the interval", seconds(func(r Row) time.Duration { return r.At })},
		{"live", "", "servers in the ring", count(func(r Row) int { return r.Live })},
		{"joins", "", "servers that finished joining or restarting", count(func(r Row) int { return r.Joins })},
		{"leaves", "", "servers that finished a graceful leave", count(func(r Row) int { return r.Leaves })},
		{"crashes", "", "servers that crashed", count(func(r Row) int { return r.Crashes })},
		{"lookups_right", "", "lookups that returned the correct owner", count(func(r Row) int { return r.LookupsRight })},
		{"lookups_wrong", "", "lookups that returned a wrong node", count(func(r Row) int { return r.LookupsWrong })},
		{"lookups_failed", "", "lookups that returned no owner", count(func(r Row) int { return r.LookupsFailed })},
		{"mean_hops", "", "successful RPCs per lookup that returned an owner", sampled(answered, func(r Row) float64 { return r.MeanHops })},
		{"mean_timeouts", "", "unanswered RPCs per lookup that returned an owner", sampled(answered, func(r Row) float64 { return r.MeanTimeouts })},
		{"lookup_p50", "s", "median latency of answered lookups", sampled(answered, seconds(func(r Row) time.Duration { return r.LookupP50 }))},
		{"lookup_p90", "s", "90th percentile of the latency of answered lookups", sampled(answered, seconds(func(r Row) time.Duration { return r.LookupP90 }))},
		{"lookup_p99", "s", "99th percentile of the latency of answered lookups", sampled(answered, seconds(func(r Row) time.Duration { return r.LookupP99 }))},
		{"ops_done", "", "successful operations, excluding lookups", count(func(r Row) int { return r.OpsDone })},
		{"ops_unknown", "", "writes with an unknown outcome", count(func(r Row) int { return r.OpsUnknown })},
		{"ops_failed", "", "failed operations, including those whose condition was false", count(func(r Row) int { return r.OpsFailed })},
		{"op_p50", "s", "median latency of successful operations", sampled(done, seconds(func(r Row) time.Duration { return r.OpP50 }))},
		{"op_p90", "s", "90th percentile of the latency of successful operations", sampled(done, seconds(func(r Row) time.Duration { return r.OpP90 }))},
		{"op_p99", "s", "99th percentile of the latency of successful operations", sampled(done, seconds(func(r Row) time.Duration { return r.OpP99 }))},
		{"messages", "1/s", "messages sent per live server", func(r Row) float64 { return r.Messages }},
		{"bytes", "B/s", "estimated bytes sent per live server: 20 per message, 4 per node that a message names, plus keys and values; excludes gossip, clients, and real encodings and headers", func(r Row) float64 { return r.Bytes }},
		{"wire_bytes", "B/s", "bytes sent per live server, as protobuf; excludes gossip, clients, and gRPC, TLS and TCP/IP overhead", func(r Row) float64 { return r.WireBytes }},
		{"steps", "1/s", "events executed per virtual second", func(r Row) float64 { return r.Steps }},
		{"pending", "", "events in the queue", count(func(r Row) int { return r.Pending })},
		{"tasks", "", "suspended tasks", count(func(r Row) int { return r.Tasks })},
		{"keys_unavailable", "", "share of the written keys that have no quorum", func(r Row) float64 { return r.Keys.share(r.Keys.Unavailable) }},
		{"keys_lost", "", "share of the written keys whose last acknowledged value is gone", func(r Row) float64 { return r.Keys.share(r.Keys.Lost) }},
	}
}
