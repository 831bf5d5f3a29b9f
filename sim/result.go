package sim

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Result is the outcome of running a scenario. The field Totals excludes the warm-up (Scenario.Warmup) and the recovery
// period at the end (Scenario.Heal).
type Result struct {
	Scenario Scenario
	Rows     []Row
	Totals   Totals
	Stats    Stats         // counters for the whole run
	End      time.Duration // virtual time when the run ended
	Healed   time.Duration // time from the last fault or churn event until recovery; positive if Scenario.Heal has passed
	Checksum uint64        // hash of all steps; equal for two runs of the same scenario
	Checked  []Coverage    // how long each enabled check was active during Scenario.Duration
	Ring     RingState     // the ring at the end of Scenario.Duration; empty if the run ended earlier
	Keys     KeyState      // the keys when the run ended; without Scenario.Heal, at the end of Scenario.Duration
	Peers    PeerTotals    // what the users of a peer-to-peer ring notice
	Revived  int           // servers that had crashed for good, and were restarted because of Scenario.Revive
	Effects  []Effect      // what each churn, fault and workload entry did; empty if the run ended before Scenario.Duration
	Traffic  []Traffic     // by host number
	Classes  []ClassTotals // in the order of Scenario.Classes
	Episodes []Episode     // the faults that took effect, and the periods of churn
	Grace    time.Duration // the longest node.Process.Grace at the end of Scenario.Duration; 0 if no keys are stored

	Violation *Violation // the failed check, which Run also returns as its error
}

// Totals holds the counters for the measured part of a run, which excludes the warm-up (Scenario.Warmup) and the
// recovery period at the end (Scenario.Heal). The counters of operations also exclude Workload.Preload.
type Totals struct {
	Measured    time.Duration // length of the measured part
	NodeSeconds float64       // sum of the seconds that each server was live during the measured part
	Sent        Count         // messages and bytes sent by all servers

	Joins, Leaves, Crashes int
	JoiningSeconds         float64 // like NodeSeconds, for servers that had started but were not in the ring yet

	Unavailable float64 // mean share of the written keys that had no quorum
	Inspections int     // samples in that mean: one per second while there are keys, but at most 300, evenly spaced

	Lookups  LookupTotals
	Puts     OpTotals
	Gets     OpTotals
	Deletes  OpTotals
	Changes  OpTotals // compare-and-swap, increment and touch operations
	Commands OpTotals // operations of the workloads of Redis commands, such as OpQueue
}

// ClassTotals is the part of a run's results that belongs to one class of servers. An operation belongs to the class of
// the server that issues it.
type ClassTotals struct {
	Name   string
	Totals Totals // without JoiningSeconds and the inspections of keys; of all messages, only Sent.Bytes is counted
}

// MessagesPerNode returns the mean number of messages that a live server sent per second.
func (t *Totals) MessagesPerNode() float64 { return perNode(t.Sent.Messages, t.NodeSeconds) }

// BytesPerNode returns the mean number of bytes that a live server sent per second. Message sizes are estimated; see
// Count.Bytes.
func (t *Totals) BytesPerNode() float64 { return perNode(t.Sent.Bytes, t.NodeSeconds) }

func perNode(n uint64, nodeSeconds float64) float64 {
	if nodeSeconds == 0 {
		return 0
	}
	return float64(n) / nodeSeconds
}

// LookupTotals counts the lookups of a run. If a server stops before its lookup has finished, that lookup is counted
// only in the Aborted field.
type LookupTotals struct {
	Right   int // returned the correct owner
	Late    int // subset of Right: the returned node lost ownership before the lookup ended
	Skipped int // subset of Right: the true owner was paused or unreachable, and the next reachable node was returned
	Wrong   int // returned a node that was not the owner at any time during the lookup
	Failed  int // returned no owner
	Aborted int

	Sent Count // messages of all lookups; a subset of Totals.Sent

	Retries  int                     // attempts after the first
	Hops     Tally                   // successful RPCs in all attempts of each lookup that returned an owner
	Timeouts Tally                   // unanswered RPCs in all attempts of each lookup that returned an owner
	Latency  *hdrhistogram.Histogram // latency of lookups that returned an owner, in microseconds
}

// Done returns the number of finished lookups: right, wrong or failed.
func (t *LookupTotals) Done() int { return t.Right + t.Wrong + t.Failed }

// OpTotals counts the operations of one kind. If a server stops before its operation has finished, that operation is
// counted only in the Aborted field.
type OpTotals struct {
	Done      int
	Missing   int // subset of Done: the key did not exist
	Unknown   int // writes that may or may not have taken effect
	Failed    int // operations that had no effect
	Conflicts int // subset of Failed: the condition was false, or a watched key had changed
	Aborted   int
	Retries   int
	Judged    int                     // subset of Done: gets that were checked for staleness
	Stale     int                     // subset of Judged: gets that missed an acknowledged write
	Latency   *hdrhistogram.Histogram // latency of successful operations, in microseconds
}

// Outcome is how an operation of the workload ended.
type Outcome uint8

// The outcomes.
const (
	Done    Outcome = iota + 1 // succeeded; for a lookup, returned the correct owner
	Wrong                      // a lookup returned a node that was not the owner at any time during the lookup
	Failed                     // had no effect
	Unknown                    // a write that may or may not take effect, now or later
	Aborted                    // the issuing server stopped mid-operation; a write may still take effect
)

func (o Outcome) String() string {
	return [...]string{"none", "done", "wrong", "failed", "unknown", "aborted", "invalid"}[min(o, Aborted+1)]
}

// Operation is one operation of the workload.
type Operation struct {
	Number   int    // sequence number by start time, from 0
	Workload int    // index into Scenario.Workload
	Kind     string // the value of Workload.Op
	From     int    // number of the host that issues it
	Key      []byte // nil for a lookup of a random identifier; for a bank, the prefix of its keys
	ID       ring.ID
	Value    []byte // the value that a put or compare-and-swap writes; unique in the run
	TTL      time.Duration
	Level    node.Level
	Preload  bool // the operation belongs to Workload.Preload
	Begin    time.Duration

	// End is the time at which the operation ended. This field and the fields below it are set only once the operation
	// has ended.
	End      time.Duration
	Outcome  Outcome
	Late     bool // a successful lookup returned a node that is no longer the owner
	Skipped  bool // a successful lookup skipped an owner that was paused or unreachable
	Judged   bool // the operation is a successful get, so it was checked for staleness
	Stale    bool // the get missed a newer write that was acknowledged before the get started
	Attempts int
	If       node.Condition // the condition of a compare-and-swap; set after it has read the key
	Expected node.Result    // the result of the read that starts a compare-and-swap
	Err      error          // error of the last attempt
	Owner    ring.Ref
	Hops     int         // successful RPCs of a lookup, over all attempts
	Timeouts int         // RPCs of a lookup that failed with node.ErrUnreachable, over all attempts
	Result   node.Result // unset for a lookup
	owed     ackedWrite  // for a get: the newest acknowledged write at its start
	counted  bool        // its outcome has been reported to the meter

	// Class and Direct are set only for Observer.Counted. Direct is the mean round trip between From and Owner in the
	// latency model, without faults and queues.
	Class  string
	Direct time.Duration

	reachesCopy bool // see PeerTotals.Reachable
}

// puts reports whether the operation stores Value.
func (o *Operation) puts() bool { return o.Kind == OpPut || o.Kind == OpCas }

// ends reports whether there may be no value some time after the operation, because of it.
func (o *Operation) ends() bool { return o.Kind == OpDelete || o.TTL > 0 }

// Latency returns how long the operation took.
func (o *Operation) Latency() time.Duration { return o.End - o.Begin }

// Observer receives callbacks during a run. Any field may be nil. The callbacks must not block.
type Observer struct {
	Prepare func(o *Options)                 // before the world is created; may modify its options
	Start   func(w *World)                   // at time 0, when the initial hosts exist
	Row     func(Row)                        // after each interval of the time series (Scenario.Series)
	Event   func(Event)                      // on each churn or fault event
	Begin   func(op *Operation)              // when an operation starts
	Lookup  func(LookupAttempt)              // after each attempt of a lookup
	End     func(op *Operation)              // when an operation ends
	Tick    func(now time.Duration, s Stats) // several times per second of real time

	// Counted receives each operation as its client sees it, and as the results count it. Unlike End, it reports a
	// timeout if a paused server responds too late or never. If the ring had no member, Number and From are -1.
	Counted func(op *Operation)
	// Member receives the starts of joins and leaves, and the crashes, as the rows of a trace that repeats them.
	// The last rows are joins at the end of Scenario.Duration, for the servers that are down but would return.
	Member func(TraceEvent)
	// Server receives each server when it first starts.
	Server func(Server)
}

// Server says where a server stands.
type Server struct {
	Name  string // as in TraceEvent.Node
	Host  int
	Class string     // empty if the scenario has no classes
	Group int        // from 1
	Site  string     // name or number in the latency matrix; empty for the other models
	Nodes []ring.Ref // its positions on the ring
}

// LookupAttempt is one finished attempt of a lookup of the workload.
type LookupAttempt struct {
	Op    *Operation
	Begin time.Duration
	Hops  []node.Hop
}

// Event is a churn or fault event.
type Event struct {
	At time.Duration
	// Kind names the event. For churn, it is "join", "restart", "leave", "crash", "group" or "night". For a fault's start,
	// it is the value of Fault.Kind. For the end of a fault, it is that value with the suffix "-end".
	// A graceful leave reports "leaving" when it starts, and "leave" when it has finished.
	Kind string
	Node int    // number of the host, or -1 for several hosts or the network
	Note string // details
}
