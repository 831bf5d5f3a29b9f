package sim

import (
	"math"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Scenario describes a whole simulation: the network, the servers, churn, faults and workload. The scenario and the
// program version determine every step of the run.
//
// A scenario can be written as a YAML file. Keys are the Go field names in lower case with hyphens (StabilizeInterval
// becomes stabilize-interval), durations need a unit (30s, 1h30m), and omitted fields keep their defaults. The format
// is documented at https://github.com/chordkv/chord/blob/main/sim/scenarios/README.md.
type Scenario struct {
	Name        string
	Description string

	Seed     uint64        // seeds all random streams; default 1
	Nodes    int           // initial number of servers; default 100, or what the traces of a file need
	Memory   int           // limit on the estimated memory use, in bytes; default: the available memory
	VNodes   int           `yaml:"vnodes"` // virtual nodes per server; default 1
	Groups   int           // number of racks or regions; servers are assigned to them round-robin; default 1
	Zones    bool          // treat groups as zones and spread replicas across them
	Classes  []Class       // kinds of servers that differ in their places, links, sessions or requests
	Duration time.Duration // virtual time with churn, faults and workload
	Warmup   time.Duration // initial part of Duration; excluded from Result.Totals but included in Result.Rows
	Heal     time.Duration // time limit for ring and data to recover after Duration; 0 skips the recovery phase
	Series   time.Duration // sampling interval of the time series in Result.Rows; default 10s

	Start        string        // ideal (default): the ring exists at time 0; join: servers join one by one
	JoinInterval time.Duration // interval between joins with StartJoin; default 100ms
	Crash        string        // what a crash stops: machine (default, Host.Crash) or process (Host.Kill)
	Placement    string        // how keys map to ring positions: sha256 (default) or slot, which keeps hash tags together
	IDs          string        `yaml:"ids"` // random (default), or chosen: servers choose IDs that even out the ring, as chordd does

	// Preset selects the defaults in a scenario file: default, paper or chordd. In Go, call UsePreset, because assigning
	// to this field does not change Node.
	Preset string

	Node     node.Config // default: chordd's settings, but FingerCandidates is 1 and Grace is 0
	Network  Network
	Disk     Disk
	Gossip   Gossip
	Churn    []Churn
	Workload []Workload
	Faults   []Fault
	Checks   Checks

	// Revive restarts servers that have crashed for good when the recovery phase (Heal) begins, if keys have no quorum
	// without them. It lets a search for bugs check those keys too. Result.Revived counts the servers.
	Revive bool

	stated []string // paths of fields that the file sets to the values that its preset implies anyway

	defaultNodes int // the value of Nodes if deriveNodes has set it, and otherwise 0
}

// Class is a kind of server. Churn and workload entries can be limited to a class, which gives it sessions and requests
// of its own. A server that replaces another one inherits its class, its group and its site.
type Class struct {
	Name string
	// Count or Share says how many of the initial servers belong to the class. Servers are numbered class by class. If the
	// last class sets neither field, it gets the remaining servers.
	Count     int
	Share     float64
	Groups    []int    // the groups to which its servers are assigned round-robin; default: all
	Sites     []string // likewise for the sites of a latency matrix, by name or by number from 1
	Bandwidth int      // replaces Network.Bandwidth, unless it is 0
}

// The values of Scenario.Start, Scenario.Crash and Scenario.IDs.
const (
	StartIdeal   = "ideal"
	StartJoin    = "join"
	CrashMachine = "machine"
	CrashProcess = "process"
	IDsRandom    = "random"
	IDsChosen    = "chosen"
)

// placement returns the rule that the field Placement names.
func (s *Scenario) placement() ring.Placement {
	if s.Placement == ring.BySlot.String() {
		return ring.BySlot
	}
	return ring.BySHA256
}

// Network describes the links between servers.
type Network struct {
	Latency   LatencySpec
	Loss      float64 // probability that a message is lost, 0 to 1
	Duplicate float64 // probability that a request arrives twice, 0 to 1
	Bandwidth int     // bytes per second that a server can send; 0 disables the limit
}

// Disk describes the disk of each machine.
type Disk struct {
	SyncInterval time.Duration // time between periodic syncs; 0 syncs every write before it is acknowledged
	SyncLatency  time.Duration // how long a synced write takes
	// RecordLatency is how long a server takes to read or write one record. It makes the duration of a repair, and of
	// each of its RPCs, depend on the amount of data.
	RecordLatency time.Duration
}

// LatencySpec selects a latency model. All times are one-way, except that matrix files contain round-trip times.
type LatencySpec struct {
	Model string        // constant, uniform, exponential, space, internet or matrix; default internet
	Mean  time.Duration // for constant, exponential and space; default 50ms
	Min   time.Duration // for uniform
	Max   time.Duration // for uniform
	File  string        // for matrix: path relative to the scenario file; see ReadMatrix
	Unit  string        // for matrix: the unit of the values: s, ms (default) or us
}

// The latency models.
const (
	LatencyConstant    = "constant"
	LatencyUniform     = "uniform"
	LatencyExponential = "exponential"
	LatencySpace       = "space"
	LatencyInternet    = "internet"
	LatencyMatrix      = "matrix"
)

// Churn describes a pattern in which servers join, leave and crash. Several such patterns can be active at once. If one
// pattern has taken a server down, the other patterns do not affect that server during its downtime.
//
// The kind "nights" is the exception, because it turns the whole ring off. On and Off are then the lengths of the days
// and the nights. The servers stop, and later start, in random order over a period of Within.
type Churn struct {
	Kind  string        // sessions, poisson, flash-crowd, trace, groups or nights
	From  time.Duration // start time
	Until time.Duration // end time; default Scenario.Duration. Servers that are down at that time still return.

	// Class limits the kinds "sessions" and "poisson" to the servers of a class. It is also the class of the servers that
	// "poisson", "flash-crowd" and "trace" add, which is otherwise the last one.
	Class string

	// On is the distribution of a server's uptimes, and applies if Kind is "sessions". With that kind of churn, each
	// server alternates between being up and being down. The field named "Off" gives the distribution of the downtimes.
	On Distribution
	// Off is the distribution of a server's downtimes. If the field is not set, the behavior depends on the kind of
	// churn. With "sessions", a server returns immediately. With "poisson" or "groups", a server never returns.
	Off    Distribution
	Absent float64 // fraction of servers that are down at the start, not counting the stable ones; or AbsentSteady
	Stable float64 // for "sessions": fraction of the servers that the entry spares; they have the lowest numbers

	// Return says whether a server comes back with its old disk after a downtime. It applies if Kind is "sessions" or
	// "groups". It also applies if Kind is "poisson" and a distribution of downtimes is set.
	Return string // same (default): the server restarts with its disk; new: an empty server replaces it

	// Leave is the probability of a graceful departure. It applies if Kind is "sessions", "flash-crowd" or "nights".
	Leave float64 // probability that a server leaves gracefully instead of crashing

	// The fields Joins, Leaves and Crashes are the rates of those events, in events per second across the whole ring.
	// They apply if Kind is "poisson".
	Joins   float64
	Leaves  float64
	Crashes float64
	// Floor is the minimum number of live servers. This churn pattern takes no more servers down once the ring has
	// shrunk to that size. The field applies if Kind is "poisson" or "groups". The default is 1, or
	// Node.Successors + 1 if Checks.Ring or Checks.Lookups is set, because those checks are inactive in a smaller ring.
	Floor int

	// Count is the number of servers that join if Kind is "flash-crowd". The joins are evenly spaced over a period that
	// starts at Churn.From and lasts for Churn.Within.
	Count  int
	Within time.Duration
	Stay   Distribution // how long each of the new servers stays; default: until the run ends

	// File names the trace file to replay if Kind is "trace". The file has "time,node,event" rows; see ReadTrace.
	File string

	// Interval is the mean time between two group failures, in which all servers of one group fail together (see
	// Scenario.Groups). The actual times are exponentially distributed. The field applies if Kind is "groups".
	Interval time.Duration
	Share    float64 // fraction of the group's servers that crash; default 1
}

// AbsentSteady is the Churn.Absent that stands for the share of servers down in the steady state. Files call it "steady".
const AbsentSteady = -math.MaxFloat64

// The kinds of churn, and the values of Churn.Return.
const (
	ChurnSessions   = "sessions"
	ChurnPoisson    = "poisson"
	ChurnFlashCrowd = "flash-crowd"
	ChurnTrace      = "trace"
	ChurnGroups     = "groups"
	ReturnSame      = "same"
	ReturnNew       = "new"
	ReturnEmpty     = "empty" // only for Fault.Return

	churnNights = "nights"
)

// Distribution is a probability distribution of durations. Exactly one of Mean, Median and Scale must be set.
type Distribution struct {
	Kind   string        // exponential (default), pareto, weibull, lognormal or constant
	Mean   time.Duration // for constant: the value
	Median time.Duration
	Scale  time.Duration // for pareto: the minimum; for weibull: lambda; for lognormal: the median
	Shape  float64       // for pareto: alpha; for weibull: k; for lognormal: sigma
}

// The kinds of Distribution.
const (
	DistExponential = "exponential"
	DistPareto      = "pareto"
	DistWeibull     = "weibull"
	DistConstant    = "constant"

	distLogNormal = "lognormal"
)

// Workload issues one kind of operation as a Poisson process. Use several entries for a mixed workload.
type Workload struct {
	Op    string  // lookup, put, get, delete, cas, incr, touch, snapshot, or Redis commands: queue, bank, hash, zset or counter
	Style string  // for lookup: iterative (default) or recursive
	Rate  float64 // operations per second
	// Per says whether the Rate field is a total or a per-server rate. With "global" (the default), the rate is the
	// total for the ring, and random servers issue the operations. With "node", each server issues operations at that
	// rate.
	Per   string
	Class string        // if set, only the servers of this class issue the operations
	From  time.Duration // start time
	Until time.Duration // end time; default Scenario.Duration
	// Batch makes a server start that many operations at once, and pass them to node.Process.DoEach together. Rate still
	// counts operations. If Batch is 0, each operation is a call of node.Process.Do.
	Batch int
	// Clients replaces Rate with that many clients, each of which starts an operation when its previous one has ended.
	// They are assigned to the initial servers round-robin.
	Clients int

	// Keys is the number of distinct keys. The keys are named key-0, key-1 and so on. If Op is "incr", the keys are named
	// count-0, count-1 and so on. If Keys is 0, lookups use random identifiers.
	Keys         int
	Distribution string        // key popularity: uniform (default) or zipf
	Exponent     float64       // for zipf: key-i is chosen in proportion to 1/(i+1)^Exponent; default 0.99
	ValueBytes   int           // for put and cas; default 100
	Level        string        // consistency level: "one", "quorum" (default) or "all"; not used by lookups
	Retries      int           // maximum number of retries of a failed operation, all from the same server
	Timeout      time.Duration // total time for all attempts; default 10s
	TTL          time.Duration `yaml:"ttl"` // for put and touch; 0 means no expiry
	Preload      time.Duration // for put: length of an initial phase that writes every key once
	// Tagged gives the keys of Redis commands the hash tags {tag-0}, {tag-1} and so on, which all workloads share. The
	// keys of a bank always have these tags.
	Tagged bool
	// ReadOnly limits Redis commands to reads of a whole queue, bank and so on, which other workloads write.
	ReadOnly bool
}

// The values of Workload.Op, Per and Distribution.
const (
	OpLookup  = "lookup"
	OpPut     = "put"
	OpGet     = "get"
	OpDelete  = "delete"
	OpCas     = "cas"   // read a key, then put a value if the key has not changed
	OpIncr    = "incr"  // add 1 to a counter
	OpTouch   = "touch" // set a key's TTL
	PerGlobal = "global"
	PerNode   = "node"
	Uniform   = "uniform"
	Zipf      = "zipf"
)

// The values of Workload.Op for Redis commands. Each is a mix of reads and writes, which the owners of the keys execute
// with the same code as chordd. Operations are batched and retried as in chordd's Redis frontend.
const (
	OpQueue   = "queue"   // push unique elements to a list, pop them, and read the whole list
	OpBank    = "bank"    // transfer amounts between keys of one hash tag by MULTI, WATCH, Lua and node.OpTxn, and read them
	OpHash    = "hash"    // transfer amounts between the fields of a large hash, and read them
	OpZset    = "zset"    // the same with the scores of a large sorted set
	OpCounter = "counter" // increment, overwrite and read one key, both in programs and by single operations
)

// Fault is a fault to inject, once or repeatedly.
type Fault struct {
	Kind string        // one of the Fault constants
	At   time.Duration // start time
	For  time.Duration // duration; 0 means until the end of Scenario.Duration
	// The field named "Every" makes the fault repeat at random, exponentially distributed intervals, and sets their
	// mean. The first occurrence is not at the start time (Fault.At), but one random interval later. If the field is 0,
	// the fault occurs once.
	Every time.Duration
	Until time.Duration // when repetitions stop; default Scenario.Duration

	// The fields Nodes, Count, Share and Group select the servers that the fault affects. Set at most one of these
	// fields. If servers are selected at random, each repetition of the fault selects them again.
	Nodes []int   // these servers, by number
	Count int     // this many random servers
	Share float64 // this fraction of the servers, chosen at random
	Group int     // the servers of this group (see Scenario.Groups); the first group is 1

	// Shares applies only to a network partition. It lists the relative sizes of the partition's sides, and all servers
	// are assigned to those sides at random. If the list is empty, the partition isolates the affected servers from the
	// rest.
	Shares      []float64
	Probability float64       // for loss and duplicate: overrides the value in Network; for cut and late: the share of links or requests
	Factor      float64       // for slow and disk: multiplies the message or sync latency
	Offset      time.Duration // for clock: added to the wall clock
	Drift       float64       // for clock: seconds that the wall clock gains per second
	Return      string        // for crash and rolling: same (default), empty (the same address, but an empty disk) or, for crash, new; see Churn.Return

	// OneWay applies only to a cut. It blocks only the calls from each selected server to the servers that were selected
	// after it. Calls in the opposite direction, and their responses, still pass.
	OneWay bool
	// CrashAfter, if not 0, crashes the first selected server that long after the start of a network fault. The server
	// restarts when the fault ends.
	CrashAfter time.Duration
	// Shape applies only to a scramble. It is one of the Shape constants; by default, each occurrence draws a shape.
	Shape string
}

// The kinds of Fault.
const (
	FaultPartition = "partition" // messages pass only within each side
	FaultOneWay    = "oneway"    // the affected servers can receive but not send
	FaultLoss      = "loss"
	FaultDuplicate = "duplicate"
	FaultSlow      = "slow"
	FaultDisk      = "disk"  // synced writes take longer
	FaultFull      = "full"  // disks are full; deletes still succeed
	FaultPause     = "pause" // servers are paused, as by SIGSTOP
	FaultCrash     = "crash" // servers crash, and restart when the fault ends
	FaultClock     = "clock" // wall clocks get an offset or drift
	FaultStall     = "stall" // programs do not finish, like long scripts; the servers keep running
	FaultLate      = "late"  // client operations are delivered up to two minutes late

	faultCorrupt   = "corrupt"   // a block of records becomes unreadable, which the server notices when it reads the block
	faultDowngrade = "downgrade" // servers write data format 7, as in a ring that is being upgraded or downgraded

	faultStarve       = "starve"        // servers are short of CPU, and run only in short bursts
	faultSlowElection = "slow-election" // the candidates of forced elections stall for up to a minute

	FaultRolling  = "rolling"  // servers restart in turn, each when the previous one reports that its replicas are in sync
	FaultRollback = "rollback" // when the fault ends, servers restart with the disks that they had when it began

	FaultCut    = "cut"    // the links among the affected servers are cut
	FaultBridge = "bridge" // the other servers form two sides, and only the affected servers reach both
	FaultMute   = "mute"   // the affected servers answer calls, but their own calls fail
	FaultDeaf   = "deaf"   // the affected servers can call others, but calls to them fail
	faultReject = "reject" // a partition in which the calls of the affected servers are refused instead of dropped

	FaultScramble = "scramble" // all virtual nodes get wrong neighbors; see World.Scramble
)

// Checks selects what is verified during a run. A failed check ends the run and is reported in Result.Violation.
type Checks struct {
	// The field named "Every" is the interval between checks of the whole ring. If the interval is 0, the whole ring is
	// checked only at the start of the run and during the recovery period at the end (Scenario.Heal).
	Every   time.Duration
	Ring    bool // the ring's structure is correct; see ring.CheckRing
	Lookups bool // every lookup returns the correct owner; if false, wrong lookups are only counted
	Data    bool // acknowledged writes stay readable, deleted keys stay deleted, reads return written values
	Answers bool // quorum operations are linearizable, if the settings guarantee that; default true
	// Replies requires a reply to every program of a server that keeps running. Enable it only if the faults always
	// leave a quorum, and the workload's timeout is longer than a failover.
	Replies bool
	// Serves, if not 0, is the time within which a key must be served, even during faults, through every server that
	// reaches a majority of its replicas; see CheckServes and CheckBallots. The check adds 20 requests per second.
	Serves time.Duration
	// Replicated, if not 0, is the time within which every key must have all its replicas again while the workload
	// continues. It counts from the last fault, join or leave, and requires Data. A violation is named "Replicated",
	// and the check's Coverage is named "replicated".
	Replicated time.Duration
}

// DefaultScenario returns the defaults for omitted fields: an idle ring of 100 servers that runs for 10 minutes.
func DefaultScenario() Scenario {
	return Scenario{
		Seed: 1, Nodes: 100, VNodes: 1, Groups: 1, Duration: 10 * time.Minute, Series: 10 * time.Second,
		Start: StartIdeal, JoinInterval: 100 * time.Millisecond, Crash: CrashMachine,
		Node: defaultConfig(), Network: Network{Latency: LatencySpec{Model: LatencyInternet}}, Gossip: DefaultGossip(),
		Checks: Checks{Answers: true},
	}
}
