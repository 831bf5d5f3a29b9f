package doctor

import (
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

// Time is a moment in milliseconds since 1970, 0 if it is not known. In JSON it is a number, which browsers can
// compute with.
type Time int64

// TimeOf returns the Time of a moment, 0 of the zero one.
func TimeOf(t time.Time) Time {
	if t.IsZero() {
		return 0
	}
	return Time(t.UnixMilli())
}

// Sub returns how much later t is than earlier.
func (t Time) Sub(earlier Time) time.Duration { return time.Duration(t-earlier) * time.Millisecond }

// View is what is known of a ring at one moment. Whatever has 64 bits is a string in JSON, because JavaScript is exact
// to 53.
type View struct {
	At        Time      `json:"at"`
	Self      string    `json:"self"` // process that has gathered this; empty: a client has
	Cluster   string    `json:"cluster"`
	Gossip    bool      `json:"gossip"`    // gossip says who is there; else a walk round the ring has
	Encrypted bool      `json:"encrypted"` // so that who joins needs a token
	Processes []Process `json:"processes"` // by address

	Corrupt []string `json:"-"` // keys of corrupt collections; only chord doctor looks for them
}

// State is what is heard of a process.
type State string

// The states of a process.
const (
	Alive   State = "alive"
	Dead    State = "dead"    // does not answer
	Stopped State = "stopped" // has said that it stops, and may come back with what it has
	Left    State = "left"    // has handed over what it had
	Unknown State = "unknown" // others name it, and that is all
)

// Process is what is known of a process. All from Version on is what it said itself when it was last Seen.
type Process struct {
	ID     string `json:"id"` // hexadecimal
	Addr   string `json:"addr"`
	Zone   string `json:"zone"`
	State  State  `json:"state"`
	Since  Time   `json:"since"`  // of the state
	Seen   Time   `json:"seen"`   // when it last told about itself; 0: never
	Error  string `json:"error"`  // why it did not when it was last asked
	Hangs  bool   `json:"hangs"`  // its port accepted connections, but the server did not respond
	Absent bool   `json:"absent"` // its machine refused the connection then, so the server is not running
	Run    Run    `json:"run"`    // by hearsay

	SinceUnknown   bool `json:"-"` // Since is only when the failure was noticed, which may be much later
	SecretReplaced Time `json:"-"` // set if it has a different secret than the observer, and that secret has replaced another

	Version       string `json:"version"`
	Incarnation   uint64 `json:"incarnation,string"`
	Started       Time   `json:"started"`
	Ready         bool   `json:"ready"`
	Draining      bool   `json:"draining"`
	Restoring     bool   `json:"restoring,omitempty"`
	Alone         bool   `json:"alone"` // the ring has had one process so far, and a key one copy
	Replicas      int    `json:"replicas"`
	WriteQuorum   int    `json:"write_quorum"`
	ReadQuorum    int    `json:"read_quorum"`
	MaxKeyBytes   int    `json:"max_key_bytes"`
	MaxValueBytes int    `json:"max_value_bytes"`
	Evict         string `json:"evict,omitempty"` // the --evict setting, in canonical form

	Settings map[string]string `json:"settings,omitempty"` // the SharedSettings that apply to it, by flag; empty for an earlier version

	Store            string `json:"store"`        // pebble or memory
	StoreError       string `json:"store_error"`  // why writes are refused, if they are
	SlowStore        string `json:"slow_store"`   // how slow the disk is, if others are to own the keys because of that
	ShortOfCPU       bool   `json:"short_of_cpu"` // other servers own its keys for that reason
	ClockError       string `json:"clock_error"`  // why writes are refused because of the clock, if they are
	ClockOffMS       int64  `json:"clock_off_ms"` // how far the clock of its machine is ahead of the time that it goes by; 0 if it is right
	Records          int64  `json:"records,string"`
	DiskBytes        int64  `json:"disk_bytes,string"`
	FreeBytes        int64  `json:"free_bytes,string"`          // of the file system
	FreeBytesHourAgo int64  `json:"free_bytes_hour_ago,string"` // or as long ago as is known; -1: not known
	MemoryBytes      int64  `json:"memory_bytes,string"`
	MemoryLimit      int64  `json:"memory_limit,string"` // 0 on disk

	Tombstones Tombstones `json:"tombstones,omitzero"` // zero for an earlier version

	Connections Connections `json:"connections,omitzero"` // zero for an earlier version
	Load        Load        `json:"load,omitzero"`

	Replication *replication.Status `json:"replication"` // nil for an earlier version

	Forced   []ForcedElection `json:"forced,omitempty"`           // see chordv1.ForcedStatus
	SetAside int64            `json:"set_aside,string,omitempty"` // records
	Holds    []Hold           `json:"-"`                          // of all peers, as far as it has learned of them

	Conflicts   int64  `json:"conflicts,string,omitempty"` // the part of SetAside that a replay has left
	Replaying   int64  `json:"replaying,string,omitempty"` // records that a peer has yet to give back
	ReplayError string `json:"replay_error,omitempty"`

	Offline Offline `json:"offline,omitzero"`

	Relays     []string `json:"relays,omitempty"`      // of a guest
	RelayError string   `json:"relay_error,omitempty"` // why a guest has no relay

	Group    int       `json:"group"`  // processes known for each of its keys, at least
	Closed   []Closed  `json:"closed"` // stretches of its nodes' arcs whose keys nobody can serve by quorum
	Gossip   *Gossip   `json:"gossip"` // nil without
	Check    *Check    `json:"check"`  // nil of an earlier version
	Repair   Repair    `json:"repair"`
	Rates    Rates     `json:"rates"`          // of the last ten seconds
	Counts   Counts    `json:"counts"`         // since it was started
	Troubles []Trouble `json:"troubles"`       // of the last ten minutes, the newest first
	Links    []Link    `json:"links"`          // to the peers that it does not call directly; nil for an older version
	Nodes    []Node    `json:"nodes,omitzero"` // in the order of the ring
}

// Offline describes the work of a peer without a quorum; see chordv1.OfflineStatus.
type Offline struct {
	Active       bool     `json:"active"`
	Waiting      int64    `json:"waiting,string"`
	Missing      []string `json:"missing,omitempty"`
	Error        string   `json:"error,omitempty"`
	Disconnected string   `json:"disconnected,omitempty"`
}

// Connections describes the budget of client connections that all ports of a server share.
type Connections struct {
	Open     int  `json:"open"`
	Limit    int  `json:"limit"`
	Refusing bool `json:"refusing"` // the server has refused a client in the last minute
}

// ForcedElection is an election that gave up on a majority of the replicas.
type ForcedElection struct {
	ID         uint64   `json:"id,string,omitempty"` // 0 unless it is Lasting
	At         Time     `json:"at"`
	Share      float64  `json:"share"`       // of the ring
	EmptyShare float64  `json:"empty_share"` // the part of Share that had no surviving replica
	Missed     []string `json:"missed"`      // addresses of the replicas that were given up

	Damaged       []string `json:"damaged,omitempty"`        // addresses of the replicas whose corrupt records were given up
	SalvagedShare float64  `json:"salvaged_share,omitempty"` // the part of Share that had no intact replica
}

// Hold says that a peer keeps a chunked value as a conflict, so its blocks must stay in the ring.
type Hold struct {
	ID   uint64 // as that of a ForcedElection
	Addr string // of the peer, when it announced the hold
}

// Lasting reports whether the election is reported until an operator acknowledges it.
func (e ForcedElection) Lasting() bool { return e.ID != 0 }

// Tombstones describes the tombstones that deleted and expired keys have left in a server's store.
type Tombstones struct {
	Count             int64 `json:"count,string"`
	Bytes             int64 `json:"bytes,string"`        // their part of MemoryBytes; on disk, an estimate before compression
	GraceMS           int64 `json:"grace_ms"`            // in effect; 0 if tombstones are kept forever
	ConfiguredGraceMS int64 `json:"configured_grace_ms"` // differs from GraceMS while a peer uses a longer period
}

// Run is how a process is started again on its machine, as it has told the others.
type Run struct {
	Command string `json:"command"` // for a shell; empty: it did not say
	PID     int    `json:"pid"`     // of the process, which has to end first if it hangs; 0: Command sees to that

	Failure string `json:"failure,omitempty"` // the fatal error for which it has stopped, and which has to be fixed first
}

// Gossip is what a process hears of the others.
type Gossip struct {
	Members int `json:"members"` // that are alive, itself among them
}

// Check is what a process has checked of the answers of the ring since it was started.
type Check struct {
	Answers uint64        `json:"answers,string"`
	Keys    uint64        `json:"keys,string"` // that have these answers, now
	Wrong   uint64        `json:"wrong,string"`
	Latest  []WrongAnswer `json:"latest"` // the newest first, until their files are removed
	Missed  int           `json:"missed"` // drills in a row that nobody has noticed
	Off     string        `json:"off"`    // why its own answers are not checked; empty: they are
}

// WrongAnswer is one that cannot be right beside the others about its key.
type WrongAnswer struct {
	At   Time   `json:"at"`
	Addr string `json:"addr"` // of who gave it
	Rule string `json:"rule"` // that is broken: back, between, nowhere or twice
	File string `json:"file"` // that has its history, on the machine of the process that tells; empty: none could be written
}

// Closed is a stretch of the ring whose keys nobody can serve by quorum, because too few of those who keep them take
// part.
type Closed struct {
	After   string   `json:"after"`
	Through string   `json:"through"`
	Share   float64  `json:"share"`             // of the ring
	Keep    []string `json:"keep"`              // addresses of those who keep the keys; none: nobody who was asked knows
	Missed  []string `json:"missed"`            // of these
	Damaged []string `json:"damaged,omitempty"` // the replicas that respond, but have lost records to corruption
	Records int64    `json:"records,string"`    // that the process has there
	Error   string   `json:"error"`
}

// Repair is where the comparisons of a process with its replicas stand.
type Repair struct {
	Behind    int   `json:"behind"`    // arcs of which not all replicas agree since the last change
	Comparing int   `json:"comparing"` // arcs that are being compared
	Waiting   int   `json:"waiting"`   // arcs that wait for that
	Held      int   `json:"held"`      // arcs of which copies are not made again yet, because who has them may come back
	HeldMS    int64 `json:"held_ms"`   // for how long at most
	Moved     int64 `json:"moved,string"`
	Bytes     int64 `json:"bytes,string"`
	Left      int64 `json:"left,string"` // records, as far as is known
	LeftMS    int64 `json:"left_ms"`
	Progress  Time  `json:"progress"` // when less was left than before, or nothing at all
}

// Rates are what a process does in a second.
type Rates struct {
	Reads         float64 `json:"reads"`
	Writes        float64 `json:"writes"`
	Errors        float64 `json:"errors"`
	P50           float64 `json:"p50_ms"` // of operations of clients
	P99           float64 `json:"p99_ms"`
	RepairedBytes float64 `json:"repaired_bytes"`
}

// Counts are of what should not happen.
type Counts struct {
	Panics         int64 `json:"panics,string"`
	CorruptReads   int64 `json:"corrupt_reads,string"`
	TreeErrors     int64 `json:"tree_errors,string"`
	LostStretches  int64 `json:"lost_stretches,string"` // at present
	RefusedByClock int64 `json:"refused_by_clock,string"`
}

// SalvageTrouble is the kind of Trouble of a server that cannot remove a corrupt block from its disk.
const SalvageTrouble = "salvage"

// Trouble is what has failed at a process, of one kind and with one peer.
type Trouble struct {
	Kind  string `json:"kind"` // unreachable, clock, violation, compared, salvage, disk, deleted, Undialable, CalledByOtherRing or ReachedOtherRing
	Addr  string `json:"addr"` // of the peer; empty: it has none
	Text  string `json:"text"` // the last error
	Count int    `json:"count"`
	First Time   `json:"first"`
	Last  Time   `json:"last"`
}

// Link is a server's view of a peer that it does not call directly.
type Link struct {
	Peer    string    `json:"peer"` // its address
	State   LinkState `json:"state"`
	Via     string    `json:"via"` // the address of the bridge, if State is Bridged
	Since   Time      `json:"since"`
	Calling bool      `json:"calling"` // State is Down, but the peer's own calls still arrive
}

// LinkState says why a server does not call a peer directly.
type LinkState string

// The states of a link.
const (
	Bridged LinkState = "bridged" // calls pass through a third server
	Down    LinkState = "down"    // no calls reach the peer
	Refused LinkState = "refused" // the peer refuses calls, because it cannot call back
)

// Running reports whether the link shows that the peer is running.
func (l Link) Running() bool { return l.State == Bridged || l.State == Refused || l.Calling }

// Ref identifies a virtual node.
type Ref struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// Node is a point on the ring.
type Node struct {
	ID      string  `json:"id"`
	Share   float64 `json:"share"`   // of the ring that it owns
	Serving bool    `json:"serving"` // it has its place in the ring
	Settled bool    `json:"settled"` // its replicas have been synchronized since the last change, unless they are down

	Degraded bool `json:"degraded,omitempty"` // one of its replicas is down or behind

	Successor Ref `json:"successor,omitzero"` // the first one; zero if unknown
}
