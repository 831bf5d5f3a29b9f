package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Violation is the error that a failed check produces.
type Violation struct {
	Check  string        // the name of the check: a ring.Property or one of the Check constants
	At     time.Duration // virtual time
	Step   uint64        // number of steps executed so far
	Detail string        // what the check observed
	Nodes  []string      // the state of the nodes involved, one line each
}

// The names of the checks, in addition to those of ring.CheckRing. The word in parentheses says when a check applies:
// always, only while the checker is armed (the assumptions of the protocol's correctness proof hold), or only while the
// ring is stable (all pointers are correct and all replicas are in sync). See [Checker] for details. The guarantees
// that are checked are listed at https://github.com/chordkv/chord/blob/main/docs/guarantees.md.
const (
	// CheckLocalState (always): ring.State.Check passes on every node.
	CheckLocalState = "LocalState"
	// CheckSuccession (armed): a node replaces a neighbor with a more distant node only if the neighbor is down.
	CheckSuccession = "Succession"
	// CheckOwners (armed): no two nodes serve the same identifier.
	CheckOwners = "Owners"
	// CheckLookup (armed): a lookup finds a route, and ends at a node that was the owner at some point during the
	// lookup.
	CheckLookup = "Lookup"
	// CheckAck (always): an acknowledged write is on as many disks as its consistency level requires. One of them is
	// the owner's, unless N other servers have the write.
	CheckAck = "Ack"
	// CheckTitle (always): at most one ballot has a majority of a key's replica set, and no server accepts a request
	// under an older ballot after it has accepted one under a newer ballot.
	CheckTitle = "Title"
	// CheckCopies (always): an acknowledged write loses a replica only when a disk is lost or after the write has been
	// handed over to other servers.
	CheckCopies = "Copies"
	// CheckHandOver (stable): when a server has left, N other servers have its records.
	CheckHandOver = "HandOver"
	// CheckValue (always): a read returns a value that was written to the key, with the version of that write.
	CheckValue = "Value"
	// CheckOnce (armed): a write has one version, however often it is retried.
	CheckOnce = "Once"
	// CheckCount (always): a counter does not exceed the number of increments started. In a stable ring, each
	// acknowledged increment also returns a unique number, higher than all numbers returned before it began.
	CheckCount = "Count"
	// CheckSwap (stable): at most one of two conditional writes that expect the same version succeeds.
	CheckSwap = "Swap"
	// CheckExpiry (always): a value expires neither late nor early by more than the allowed clock skew, and all servers
	// report the same expiry time.
	CheckExpiry = "Expiry"
	// CheckClock (always): the versions that one server assigns increase, even if its clock is set back.
	CheckClock = "Clock"
	// CheckOrder (armed): a write gets a newer version than all writes that were acknowledged before it began.
	CheckOrder = "Order"
	// CheckRefused (always): a write that was reported as not applied is never read.
	CheckRefused = "Refused"
	// CheckStale (stable): a read returns nothing older than what was acknowledged or read before it began.
	CheckStale = "Stale"
	// CheckDeleted (stable): a deleted value does not reappear. This is a special case of CheckStale.
	CheckDeleted = "Deleted"
	// CheckSpread (stable): when a read returns a value, enough replicas have it on disk that no later read can miss it,
	// even after a crash.
	CheckSpread = "Spread"
	// CheckDenied (armed, or after a total outage while fewer than N servers are back): a read does not report an
	// acknowledged key as missing.
	CheckDenied = "Denied"
	// CheckAnswers (always, if quorums are majorities): the responses to all quorum operations are consistent with a
	// linearizable register per key.
	CheckAnswers = "Answers"
	// CheckHeal (after the faults): within the allowed time, the ring is ideal, all replicas are in sync, and every key
	// is on exactly its N servers.
	CheckHeal = "Heal"
	// CheckReadBack (after healing): every key can be read back.
	CheckReadBack = "ReadBack"
)

// Error describes the violation, followed by one line per node involved.
func (v *Violation) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s broken at %v, step %d: %s", v.Check, v.At, v.Step, v.Detail)
	for _, n := range v.Nodes {
		b.WriteString("\n    ")
		b.WriteString(n)
	}
	return b.String()
}

// Checker watches a World and fails it at the first violation. The harness must report the start and end of each
// operation; the checker observes everything else itself.
//
// Some checks always apply. The ring properties apply only while the assumptions of Zave's proof hold (see package
// ring). The checker becomes armed when the ring is ideal (every predecessor and successor list is correct), has more
// nodes than a successor list has entries, and the network loses no messages. It is disarmed when a failure breaks an
// assumption or a live peer is suspected. The strictest read checks apply only in a stable ring: one that is ideal and
// whose replicas are all in sync.
type Checker struct {
	checks  Checks
	cfg     node.Config
	longest time.Duration // that an operation takes
	w       *World
	oracle  *Oracle

	hosts   []watched
	running int // of hosts, as w.running
	scratch []ring.View

	armed     bool
	calm      time.Duration // nobody took a live peer for dead since
	stable    bool
	since     time.Duration // the ring is stable since
	changed   time.Duration // a view, or the set of processes, changed last
	ends      int           // of processes since the ring was ideal
	idealSize int           // members of the ring then
	changes   int           // of the set of processes since all arcs were settled last
	failures  int           // of these, the ends of processes
	gathering bool          // all processes were down, and those that are back now are fewer than N, and were members before
	armedFrom time.Duration
	complete  bool      // every record was in its place at some moment since
	proven    stopwatch // of armed
	exact     stopwatch // of stable

	keys     map[string]*keyHistory
	latest   map[uint64]acked // the newest acknowledged version of each origin
	sorted   []*keyHistory    // in the order in which they were first used
	begun    map[int]*begun
	lastLoss time.Duration // when a disk was emptied last

	found *Violation
}

// watched is what the checker knows of a host.
type watched struct {
	running       bool
	id            node.Identity
	servedBallots servedBallots
	promises      []node.Promise // as stored on its disk
	nodes         []ring.Ref     // of the process
	gone          bool           // its process runs, but has left the ring
	aside         bool           // it has, but for the records that it keeps, and may be back
	stable        bool           // which was stable until then
	left          bool           // its process has left and handed over: what its disk has does not count any more
	ended         time.Duration  // when its process ended last; never if it has not
	views         []ring.View    // of its nodes that are members
}

const never = -time.Hour

// NewChecker returns a checker for one world that runs the scenario s. It uses the scenario's checks and node settings.
func NewChecker(s *Scenario) *Checker {
	cfg := s.Node
	cfg.WriteQuorum, cfg.ReadQuorum = cfg.Quorums()
	return &Checker{
		checks: s.Checks, cfg: cfg, longest: s.longestTimeout(), oracle: NewOracle(time.Minute, s.Node.Successors), calm: never,
		keys: make(map[string]*keyHistory), latest: make(map[uint64]acked), begun: make(map[int]*begun), lastLoss: never,
	}
}

// Prepare installs the checker's hooks in o. Call it before creating the world.
func (c *Checker) Prepare(o *Options) {
	events, after := o.Events, o.AfterStep
	o.Events = func(h *Host) *node.Events {
		var e node.Events
		if events != nil {
			e = *events(h)
		}
		e = c.listen(h, e)
		return &e
	}
	o.Heeded, o.Deeded = c.checkBallotOrder, c.promisesChanged
	o.AfterStep = func(s Step) {
		if after != nil {
			after(s)
		}
		c.afterStep(s)
		c.note()
	}
}

// Start starts checking. Call it after creating the world and before advancing time.
func (c *Checker) Start(w *World) {
	c.w = w
	c.scan()
	c.tick()
	c.note()
	if c.checks.Every > 0 {
		c.tickAgain()
	}
}

func (c *Checker) tickAgain() {
	c.w.At(c.w.Now()+c.checks.Every, func() {
		if c.found == nil {
			c.scan()
			c.tick()
			c.tickAgain()
		}
	})
}

// Oracle returns the checker's global view of the nodes that are serving.
func (c *Checker) Oracle() *Oracle { return c.oracle }

// Violation returns the first violation found, or nil.
func (c *Checker) Violation() *Violation { return c.found }

// listen adds the checker to those who hear about the events of a process.
func (c *Checker) listen(h *Host, e node.Events) node.Events {
	joined, failed, violation := e.Joined, e.PeerFailed, e.Violation
	e.Joined = func(n ring.Ref) {
		if joined != nil {
			joined(n)
		}
		c.oracle.Add(c.now(), n)
	}
	e.PeerFailed = func(peer ring.Ref, err error) {
		if failed != nil {
			failed(peer, err)
		}
		if c.w != nil && c.isMember(peer) {
			c.disturb()
		}
	}
	e.Violation = func(n ring.Ref, err error) {
		if violation != nil {
			violation(n, err)
		}
		c.report(CheckLocalState, err.Error(), h.Number())
	}
	return e
}

// now is the time of the world, which is being made while the processes of an ideal ring begin.
func (c *Checker) now() time.Duration {
	if c.w == nil {
		return 0
	}
	return c.w.Now()
}

// disturb records that somebody was taken for dead who is not.
func (c *Checker) disturb() {
	c.armed, c.stable, c.calm = false, false, c.w.Now()
}

// isMember reports whether a node is a member of the ring on a process that runs, however slow it is to answer; one
// without an identifier stands for any of its process.
func (c *Checker) isMember(n ring.Ref) bool {
	i, ok := c.hostOf(n)
	if !ok {
		return false
	}
	for _, v := range c.hosts[i].views {
		if v.Self == n || n.ID.IsZero() {
			return c.hosts[i].running
		}
	}
	return false
}

// hostOf returns the number of the host at a node's address.
func (c *Checker) hostOf(n ring.Ref) (int, bool) {
	i, ok := numberOf(n.Addr)
	return int(i), ok && int(i) < len(c.hosts)
}

// report fails the world with a violation; the states of the given hosts are shown.
func (c *Checker) report(check, detail string, hosts ...int) {
	if c.found != nil || c.w == nil {
		return
	}
	c.found = &Violation{Check: check, At: c.w.Now(), Step: c.w.stats.Steps, Detail: detail}
	for i, h := range hosts {
		if h >= 0 && h < len(c.hosts) && indexOf(hosts[:i], h) < 0 {
			c.found.Nodes = append(c.found.Nodes, c.describe(h)...)
		}
	}
	c.w.Fail(c.found)
}

func indexOf(list []int, x int) int {
	for i, y := range list {
		if x == y {
			return i
		}
	}
	return -1
}

// describe shows the nodes of a host.
func (c *Checker) describe(host int) []string {
	h := c.w.Host(host)
	p := h.Process()
	if p == nil {
		return []string{fmt.Sprintf("%s: not running", h.Addr())}
	}
	var lines []string
	for _, n := range p.Status().Nodes {
		lines = append(lines, fmt.Sprintf("%v: pred %v, succs %v, serving %v, settled %v", n.View.Self, n.View.Pred, n.View.Succs, n.Serving, n.Settled))
	}
	return lines
}
