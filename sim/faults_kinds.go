package sim

import "slices"

// faultKind describes one value of Fault.Kind.
type faultKind struct {
	name string
	// start injects one occurrence, and returns the function that ends it, or nil if the kind is instant.
	start    func(r *runner, f injection) (end func())
	servers  selection
	fields   string                                               // accepted besides the times and the selection
	validate func(v *validator, path string, f Fault, s Scenario) // checks those fields; may be nil

	instant   bool // has no duration, and reports its own events
	momentary bool // without Fault.For, its Episode has no duration, instead of lasting to the end of the run
	ownEvents bool // the affected servers report the start and the end
	crashes   bool // crashes servers, so Scenario.Crash applies
	bearable  bool // Checks.Serves applies meanwhile; the other kinds can delay a request without limit
	halves    bool // with no member to draw, splits all machines, which tests a ring that restarts divided

	// The remaining fields decide whether an occurrence counts as realized; see Effect.
	least        int                                     // random servers to select at least
	spares       int                                     // servers that must remain unselected
	needsData    bool                                    // affects only servers that store keys
	needsProcess bool                                    // affects only servers that are running
	deferred     bool                                    // takes effect later, and then calls injection.hit
	effective    func(r *runner, f Fault, hits int) bool // a further condition; may be nil
	missed       string                                  // Effect.Reason, if there is more to it than missing servers
}

// selection says whether a kind of fault accepts the fields that select servers.
type selection int

const (
	noServers   selection = iota // it affects the whole ring
	anyServers                   // it affects all servers, unless some are selected
	someServers                  // servers must be selected
)

// faultKinds returns all kinds of fault, in the order in which errors list them. It is not a variable, because its
// functions refer to it.
func faultKinds() []faultKind {
	const tooFew = "the selected servers were missing, or the ring had too few servers"
	return []faultKind{
		{
			name: FaultPartition, start: (*runner).partition, servers: anyServers, fields: "shares crash-after",
			bearable: true, halves: true, spares: 1, missed: tooFew,
		},
		{name: FaultOneWay, start: (*runner).mute, servers: someServers, fields: "crash-after", bearable: true},
		{
			name: FaultCut, start: (*runner).cutLinks, servers: anyServers, fields: "probability one-way crash-after",
			validate: validateCut, bearable: true, least: 2, missed: tooFew,
			effective: func(r *runner, f Fault, hits int) bool { return hits > 1 || !f.selects() && len(r.remaining()) > 1 },
		},
		{name: FaultBridge, start: (*runner).bridge, servers: someServers, fields: "crash-after", bearable: true, spares: 2, missed: tooFew},
		{name: FaultMute, start: (*runner).blockOutbound, servers: someServers, fields: "crash-after", bearable: true},
		{name: FaultDeaf, start: (*runner).blockInbound, servers: someServers, fields: "crash-after", bearable: true},
		{name: FaultLoss, start: (*runner).lose, fields: "probability", validate: validateProbability},
		{name: FaultDuplicate, start: (*runner).duplicate, fields: "probability", validate: validateProbability},
		{name: FaultSlow, start: (*runner).slow, servers: anyServers, fields: "factor", validate: validateFactor},
		{name: FaultDisk, start: (*runner).slowDisks, servers: anyServers, fields: "factor", validate: validateDisk, needsData: true},
		{name: FaultFull, start: (*runner).fillDisks, servers: someServers, needsData: true},
		{name: FaultPause, start: (*runner).pause, servers: someServers, bearable: true, needsProcess: true},
		{
			name: FaultCrash, start: (*runner).crashHosts, servers: someServers, fields: "return", validate: validateCrash,
			momentary: true, ownEvents: true, crashes: true, bearable: true, needsProcess: true,
		},
		{name: FaultClock, start: (*runner).setClocks, servers: anyServers, fields: "offset drift", validate: validateClock},
		{name: FaultStall, start: (*runner).stall, servers: someServers, validate: validateStall},
		{name: FaultLate, start: (*runner).delayRequests, fields: "probability", validate: validateProbability, needsData: true},
		{
			name: FaultScramble, start: (*runner).scramble, fields: "shape", validate: validateScramble, instant: true, missed: tooFew,
			effective: func(r *runner, _ Fault, _ int) bool { return r.oracle.Len() > 1 },
		},
		{name: FaultRolling, start: (*runner).rollingRestart, servers: anyServers, fields: "return", validate: validateRolling, momentary: true},
		{
			name: FaultRollback, start: (*runner).rollBack, servers: someServers, crashes: true, deferred: true,
			missed: "the server was missing or down, or the guarantees do not cover its rollback",
		},
		{name: faultDowngrade, start: (*runner).downgrade, servers: anyServers, validate: validateDowngrade},
		{
			name: faultCorrupt, start: (*runner).corruptDisks, servers: someServers, validate: validateCorrupt, instant: true, deferred: true,
			missed: "the server was missing or had no records, or the block still waited for a crash or start",
		},
		{name: faultReject, start: (*runner).reject, servers: someServers, fields: "crash-after", bearable: true, spares: 1, missed: tooFew},
		{name: faultStarve, start: (*runner).starve, servers: someServers, needsProcess: true},
		{name: faultSlowElection, start: (*runner).slowElections, validate: validateSlowElection, needsData: true},
	}
}

// kind returns the fault's row of the table, or an empty row if the validation rejects the kind.
func (f Fault) kind() faultKind {
	kinds := faultKinds()
	if i := slices.IndexFunc(kinds, func(k faultKind) bool { return k.name == f.Kind }); i >= 0 {
		return kinds[i]
	}
	return faultKind{}
}

func validateProbability(v *validator, path string, f Fault, _ Scenario) {
	if f.Probability == 0 {
		v.bad(path+".probability", "this field is required")
	}
}

func validateFactor(v *validator, path string, f Fault, _ Scenario) {
	if v.positive(path+".factor", f.Factor); f.Factor > 0 && f.Factor < 1 {
		v.bad(path+".factor", "the value must be at least 1, but is %v", f.Factor)
	}
}

func validateDisk(v *validator, path string, f Fault, s Scenario) {
	if validateFactor(v, path, f, s); s.Disk.SyncLatency == 0 {
		v.bad(path, "a disk fault has no effect unless disk.sync-latency is set")
	}
}

func validateCut(v *validator, path string, f Fault, _ Scenario) {
	if len(f.Nodes) == 1 || f.Count == 1 || !f.selects() && f.Probability == 0 {
		v.bad(path, `select at least two servers, as in "count: 2", or set the field "probability" to cut that share of all links`)
	}
}

func validateCrash(v *validator, path string, f Fault, _ Scenario) {
	v.oneOf(path+".return", f.Return, ReturnSame, ReturnNew, ReturnEmpty, "")
}

func validateRolling(v *validator, path string, f Fault, _ Scenario) {
	v.oneOf(path+".return", f.Return, ReturnSame, ReturnEmpty, "")
}

func validateCorrupt(v *validator, path string, f Fault, _ Scenario) {
	if f.For != 0 {
		v.bad(path+".for", "corruption has no duration, because the servers have to repair it themselves")
	}
}

func validateScramble(v *validator, path string, f Fault, _ Scenario) {
	if v.oneOf(path+".shape", f.Shape, append(Shapes(), "")...); f.For != 0 {
		v.bad(path+".for", "a scramble has no duration, because the servers have to repair the ring themselves")
	}
}

func validateDowngrade(v *validator, path string, _ Fault, s Scenario) {
	if !s.hasData() {
		v.bad(path, "a downgrade has no effect unless the servers store records")
	}
}

func validateSlowElection(v *validator, path string, _ Fault, s Scenario) {
	if s.Node.ForgetDead == 0 {
		v.bad(path, "no election is forced unless node.forget-dead or node.peer-to-peer is set")
	}
}

func validateStall(v *validator, path string, _ Fault, s Scenario) {
	if !s.hasCommands() {
		v.bad(path, "a stall has no effect unless the workload has Redis commands, such as op: queue")
	}
}

func validateClock(v *validator, path string, f Fault, _ Scenario) {
	if f.Offset == 0 && f.Drift == 0 {
		v.bad(path, `set the field "offset" or the field "drift"`)
	}
	if !(f.Drift > -1 && f.Drift < 1) {
		v.bad(path+".drift", "the drift must be greater than -1 and less than 1 second per second, but is %v", f.Drift)
	}
	if f.Offset < -maxDuration || f.Offset > maxDuration {
		v.bad(path+".offset", "the value must be between %v and %v, but is %v", -maxDuration, maxDuration, f.Offset)
	}
}
