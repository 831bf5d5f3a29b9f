package sim

import (
	"fmt"
	"strings"
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Violation is the error that a [Checker] reports when a simulation breaks an invariant.
type Violation struct {
	Check  string        // the name of the check: a ring.Property or one of the Check constants
	At     time.Duration // virtual time
	Step   uint64        // number of steps executed so far
	Detail string        // what the check observed
	Nodes  []string      // the state of the nodes involved, one line each
}

// These constants name the simulator's checks in Violation.Check. The properties of ring.CheckRing are checked too. The
// rules behind the checks are at https://github.com/chordkv/chord/blob/main/docs/internals/specification.md.
//
// Some checks apply only while the checker is armed. "Armed" means that the run currently meets the assumptions of the
// protocol's correctness proof. Other checks apply only in a stable ring, where all predecessors and successor lists
// are correct and all replicas are in sync. See [Checker] for details.
//
// For the workloads of Redis commands, the checks Value, Once, Count, Refused and Stale apply throughout a run.
const (
	// CheckLocalState verifies the invariants of each node's routing state, by calling ring.State.Check. The check
	// applies throughout a run.
	CheckLocalState = "LocalState"
	// CheckSuccession verifies that a node never replaces a live predecessor or successor with a more distant node. It
	// applies only while the assumptions of the ring protocol's correctness proof hold; see [Checker].
	CheckSuccession = "Succession"
	// CheckOwners verifies that no two nodes serve the same ring position. It applies only while the assumptions of the
	// ring protocol's correctness proof hold; see [Checker].
	CheckOwners = "Owners"
	// CheckLookup verifies that every lookup finds a route. The node that a lookup returns must have been the owner at
	// some point during the lookup. The check applies only while the assumptions of the ring protocol's correctness
	// proof hold; see [Checker].
	CheckLookup = "Lookup"
	// CheckAck verifies that an acknowledged write is on as many disks as the write's consistency level requires. The
	// write must also be on the disk of the key's owner, unless N other servers have stored it, where N is the
	// replication factor. The check applies throughout a run.
	CheckAck = "Ack"
	// CheckTitle verifies election safety: a key has at most one elected owner at a time. As in Paxos, each election
	// has a number, called a ballot. Two different ballots must never both hold votes from a majority of the key's
	// replicas at the same time. In addition, once a server has accepted a request that carries a ballot, the server
	// must reject requests that carry older ballots. The check applies throughout a run.
	CheckTitle = "Title"
	// CheckCopies verifies that no replica drops an acknowledged write too early. A replica may lose the write only by
	// losing its disk, or after handing the write over to other servers. The check always applies.
	CheckCopies = "Copies"
	// CheckHandOver verifies that a server hands over its records when it leaves the ring. Afterward, each record must
	// be on N other servers, where N is the replication factor. The check applies only while the ring has converged and
	// all replicas are in sync.
	CheckHandOver = "HandOver"
	// CheckValue verifies that a read returns a value that was written to the key, together with the version of that
	// write. It always applies.
	CheckValue = "Value"
	// CheckOnce verifies that a write gets only one version, however often it is retried. It applies only while the
	// assumptions of the ring protocol's correctness proof hold; see [Checker].
	CheckOnce = "Once"
	// CheckCount verifies that a counter never exceeds the number of increments that clients have started.
	//
	// The check also verifies the result of each acknowledged increment. The result must be unique, and higher than
	// every result that was returned before the increment began. This second part applies only when the ring has
	// converged and all replicas are in sync.
	CheckCount = "Count"
	// CheckSwap verifies compare-and-swap: if two conditional writes expect the same version, at most one succeeds. The
	// check applies only while the ring has converged and all replicas are in sync.
	CheckSwap = "Swap"
	// CheckExpiry verifies that a value expires on time, within the allowed clock skew, and that all servers report the
	// same expiry time. It always applies.
	CheckExpiry = "Expiry"
	// CheckClock verifies that each server assigns increasing versions, even if its clock is set back. It always applies.
	CheckClock = "Clock"
	// CheckOrder verifies that a write gets a newer version than all writes that were acknowledged before it began. It
	// applies only while the assumptions of the ring protocol's correctness proof hold; see [Checker].
	CheckOrder = "Order"
	// CheckRefused verifies that a rejected write has no effect. If a write was reported as not applied, no read may
	// return its value. The check applies throughout a run.
	CheckRefused = "Refused"
	// CheckStale verifies that reads are not stale. Once a version has been acknowledged or read, no read that starts
	// later may return an older version. The check applies only while the ring has converged and all replicas are in
	// sync.
	CheckStale = "Stale"
	// CheckDeleted verifies that a deleted value does not reappear. It is a special case of CheckStale, and applies
	// only while the ring has converged and all replicas are in sync.
	CheckDeleted = "Deleted"
	// CheckSpread verifies that a read returns only durable values. Enough replicas must have the value on disk that
	// every later read finds it, even after a crash. The check applies only while the ring has converged and all
	// replicas are in sync.
	CheckSpread = "Spread"
	// CheckDenied verifies that a read never returns "not found" for a key whose write was acknowledged.
	//
	// The check applies as long as the assumptions of the ring protocol's correctness proof hold; see [Checker]. It
	// also applies during a restart of the whole ring. That period begins when all servers are down, and ends when N
	// servers are running again, where N is the replication factor.
	CheckDenied = "Denied"
	// CheckAnswers verifies that the quorum reads and writes of each key are linearizable: they must behave like
	// operations on a single variable. The check applies whenever the configured quorums are majorities.
	CheckAnswers = "Answers"
	// CheckLate verifies that no write gets a version, and no program starts, later than twice the tolerated clock skew
	// after its sender's deadline. For writes, it applies whenever CheckAnswers does.
	CheckLate = "Late"
	// CheckQueue verifies that a queue loses, repeats and reorders no element. Like the other checks of Redis commands,
	// it applies whenever the configured quorums are majorities.
	CheckQueue = "Queue"
	// CheckAtomic verifies that no reader sees part of a transaction, or part of a change of a collection.
	CheckAtomic = "Atomic"
	// CheckReply verifies that every program gets a reply, unless its own server stops; see Checks.Replies.
	CheckReply = "Reply"
	// CheckJournal verifies that no transaction journal is left after the ring has recovered and all keys have been read.
	CheckJournal = "Journal"
	// CheckServes verifies that a key is served during faults, through every server that reaches a connected majority
	// of its replicas. Two servers reach each other if they can call each other in both directions, directly or through
	// one other server. A request may wait for Checks.Serves, and may fail only if it began less than that long after a
	// fault started or ended. The check is suspended during faults that lose, delay or reject single requests.
	CheckServes = "Serves"
	// CheckBallots verifies that the elections for a key stop while no fault starts or ends. It applies together with
	// CheckServes.
	CheckBallots = "Ballots"
	// CheckHeal verifies that the ring recovers within the allowed time after the faults end. All predecessors and
	// successor lists must be correct, all replicas must be in sync, and every key must be stored on the servers of its
	// replica set and on no others.
	CheckHeal = "Heal"
	// CheckReadBack verifies that every key can be read after the ring has recovered from the faults.
	CheckReadBack = "ReadBack"
)

// Error describes the violation, followed by one line per node involved.
func (v *Violation) Error() string {
	var b strings.Builder
	fmt.Fprintf(&b, "the check %s failed at %v (step %d): %s", v.Check, v.At, v.Step, v.Detail)
	for _, n := range v.Nodes {
		b.WriteString("\n    ")
		b.WriteString(n)
	}
	return b.String()
}

// Checker verifies invariants while a World runs, and stops the World with an error at the first violation. The harness
// (the code that drives the World) must call Begin and End for each operation. The checker observes everything else by
// itself.
//
// Some checks always apply. Others apply only in certain states. The three states that matter are called "ideal",
// "stable" and "armed".
//
// The ring is ideal if every predecessor and successor list is correct. It is stable if it is ideal and all replicas
// are in sync. The strictest checks of reads apply only in a stable ring.
//
// The checker is armed while the assumptions of the ring protocol's correctness proof hold (see package ring). The
// ring's invariants are checked only in this state. The checker becomes armed when three conditions hold: the ring is
// ideal, it has more nodes than a successor list has entries, and the network loses no messages. The checker is
// disarmed when a failure breaks an assumption, or when a live peer is suspected of having failed.
type Checker struct {
	checks    Checks
	cfg       node.Config
	longest   time.Duration // that an operation takes
	placement ring.Placement
	w         *World
	oracle    *Oracle

	hosts   []watched
	running int // of hosts, as w.running
	scratch []ring.View

	healing   bool // Heal has been called
	armed     bool
	calm      time.Duration // nobody took a live peer for dead since
	stable    bool
	since     time.Duration // the ring is stable since
	changed   time.Duration // a view, or the set of processes, changed last
	ends      int           // of nodes since the ring was ideal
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

// NewChecker returns a checker for one run of the given scenario. The scenario determines which checks are enabled, and
// supplies the servers' settings.
func NewChecker(s *Scenario) *Checker {
	cfg := s.Node
	cfg.WriteQuorum, cfg.ReadQuorum = cfg.Quorums()
	return &Checker{
		checks: s.Checks, cfg: cfg, placement: s.placement(), longest: s.longestTimeout(), oracle: NewOracle(time.Minute, s.Node.Successors), calm: never,
		keys: make(map[string]*keyHistory), latest: make(map[uint64]acked), begun: make(map[int]*begun), lastLoss: never,
	}
}

// Prepare adds the checker's hooks to the options. Call Prepare before creating the [World] from those options.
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
		lines = append(lines, fmt.Sprintf("%v: predecessor %v, successors %v, serving: %v, replicas in sync: %v", n.View.Self, n.View.Pred, n.View.Succs, n.Serving, n.Settled))
	}
	return lines
}
