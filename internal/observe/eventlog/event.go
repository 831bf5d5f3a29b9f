package eventlog

// Event is a fact with its time. Of the fields those are set that the kind has; in JSON the others are missing, and
// what has 64 bits is a string. The kinds and their fields are documented in docs/dashboard.md.
type Event struct {
	Seq     uint64 `json:"seq,omitempty"` // grows with every event of a Log
	At      int64  `json:"at"`            // milliseconds since 1970
	Process string `json:"p"`             // that says it: hexadecimal, as all ids
	Kind    Kind   `json:"k"`

	Node  string `json:"node,omitempty"` // of the process
	Peer  string `json:"peer,omitempty"` // node of another process
	Addr  string `json:"addr,omitempty"` // of another process
	Whom  string `json:"process,omitempty"`
	Zone  string `json:"zone,omitempty"`
	Pred  string `json:"pred,omitempty"`
	Succ  string `json:"succ,omitempty"`
	Error string `json:"error,omitempty"`

	HeldMS  int64 `json:"held_ms,omitempty"`
	TookMS  int64 `json:"took_ms,omitempty"`
	AheadMS int64 `json:"ahead_ms,omitempty"`

	Sent     int64 `json:"sent,string,omitempty"` // records
	Received int64 `json:"received,string,omitempty"`
	Bytes    int64 `json:"bytes,string,omitempty"`
	Records  int64 `json:"records,string,omitempty"`

	Missed []string `json:"missed,omitempty"` // addresses of processes
}

// Kind says what an Event is about.
type Kind string

// The kinds of events. The first four are heard of another process.
const (
	Alive   Kind = "alive"
	Dead    Kind = "dead"
	Stopped Kind = "stopped"
	Left    Kind = "left"

	Joined      Kind = "joined"
	Neighbors   Kind = "neighbors"
	Unreachable Kind = "unreachable"
	Owned       Kind = "owned"
	Closed      Kind = "closed"
	Opened      Kind = "opened"
	Held        Kind = "held"
	Settled     Kind = "settled"
	Compared    Kind = "compared"
	Moved       Kind = "moved"
	Dropped     Kind = "dropped"
	Clock       Kind = "clock"
	Violation   Kind = "violation"
)

// Hearsay reports whether all processes of a ring tell the same of a third one.
func (k Kind) Hearsay() bool { return k == Alive || k == Dead || k == Stopped || k == Left }
