package sim

import (
	"context"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/lateness"
	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Run executes a scenario and reports its progress to the given Observer. If the scenario is invalid, Run returns a
// *ScenarioError and no Result. If a check fails or the simulated code panics, Run returns the partial Result with a
// *Violation or *PanicError. If ctx ends, Run returns the partial Result with ctx's error.
func Run(ctx context.Context, s Scenario, observer Observer) (*Result, error) {
	if problems := append(s.problems(), s.outsideProblems()...); len(problems) > 0 {
		return nil, &ScenarioError{Problems: problems}
	}
	r, err := newRunner(s, observer)
	if err != nil {
		return nil, err
	}
	err = r.run(ctx)
	if err == nil && r.answers != nil {
		err = r.answers.end()
	}
	r.over = true
	if s.Heal > 0 || !r.calm {
		r.keys = r.keyState()
	}
	r.peers = r.peerTotals()
	if closed := r.w.Close(); err == nil {
		err = closed
	}
	res := r.result()
	if err == nil {
		err = res.audit()
	}
	return res, err
}

// runner is a run under way.
type runner struct {
	s         Scenario
	observer  Observer
	w         *World
	oracle    *Oracle
	checker   *Checker                         // nil if the scenario asks for no check of the ring or of data
	deadlines map[node.RequestID]time.Duration // of the senders of writes; nil if answers is
	answers   *answers                         // nil if it asks for no check of answers, or has none to which anything is promised
	serves    *servesCheck                     // nil unless Checks.Serves is set
	replicas  *replicatedCheck                 // nil unless Checks.Replicated is set
	returned  *returnedCheck                   // nil unless the scenario promisesReturn
	offline   *offlineCheck                    // nil unless it also has Config.WorkOffline

	hosts   []account // by number
	members []int     // numbers of the hosts whose process is a member and not about to leave, in no order
	resting []rested  // hosts whose process never comes back, for newcomers
	seeds   *Rand     // draws who is asked for the way into the ring
	faults  faultState
	plan    tracePlan
	matrix  *Matrix // nil for the other latency models
	clients []*client
	effects []*Effect

	episodes []Episode
	grace    time.Duration // see Result.Grace

	replaced  map[string]string // for Observer.Member: the server that each server has replaced, by Host.serverName
	frontends map[int]*frontend // by host number
	commands  *commands         // nil if the workload has no Redis commands

	calm bool // Duration is over: no churn, no faults, no new operations
	over bool // the world is being closed
	open int  // operations under way
	ops  int  // begun so far

	checked     []Coverage // by the end of Duration
	ring        RingState  // at the same time
	ackedWrites ackedWrites
	keys        KeyState // at the end of the run
	recovered   bool     // an operator has given up corrupt records, so the totals of the commands need not add up
	revived     int      // see Result.Revived

	meter    meter
	peers    PeerTotals
	samples  keySamples
	recovery recovery
	slice    time.Duration // of virtual time, after which the end of the context is looked for
}

// newRunner makes the world of a scenario, in which no time has passed.
func newRunner(s Scenario, observer Observer) (*runner, error) {
	latency, err := newLatency(s.Network.Latency, s.Seed)
	if err != nil {
		return nil, err
	}
	r := &runner{
		s: s, observer: observer, oracle: NewOracle(time.Minute+s.longestTimeout(), s.Node.Successors), seeds: NewRand(s.Seed, "seeds", 0),
		frontends: make(map[int]*frontend), slice: time.Millisecond, ackedWrites: ackedWrites{keys: make(map[string]ackedWrite), ahead: s.Node.MaxClockAhead},
	}
	r.replaced = make(map[string]string)
	if m, ok := latency.(*Matrix); ok {
		r.matrix, latency = m, seated{r}
	}
	var problems []Problem
	if r.plan, problems = s.planTraces(); len(problems) > 0 {
		return nil, &ScenarioError{Problems: problems}
	}
	r.samples, r.recovery.next = newKeySamples(&s), forever
	if s.Checks != (Checks{Answers: s.Checks.Answers}) || s.Heal > 0 {
		r.checker = NewChecker(&r.s)
		r.oracle = r.checker.Oracle()
	}
	o := DefaultOptions()
	o.Seed, o.Config, o.VNodes = s.Seed, s.Node, s.VNodes
	o.Placement = s.placement()
	o.Latency, o.Loss, o.Duplicate, o.Bandwidth = latency, s.Network.Loss, s.Network.Duplicate, s.Network.Bandwidth
	o.SyncInterval, o.SyncLatency, o.recordLatency = s.Disk.SyncInterval, s.Disk.SyncLatency, s.Disk.RecordLatency
	o.Gossip, o.Bare = s.Gossip, !s.hasData()
	o.looking, o.downgraded = r.renewSeeds, r.downgraded
	if s.hasFault(faultCorrupt) {
		o.corrupted = r.corruptionFound
	}
	o.keepsTime = s.Node.PeerToPeer && s.hasData() && s.hasFault(FaultClock)
	if s.hasFault(faultStarve) {
		o.lateness = func(h *Host) lateness.Signal { return hostLateness{r, h} }
	}
	if s.hasFault(faultSlowElection) {
		o.electing = r.delayCandidate
	}
	if s.Zones {
		o.Zones = s.Groups
	}
	if s.hasCommands() {
		r.commands, o.started = newCommands(r), r.installRunner
	}
	events := r.events()
	if s.Checks.Answers && s.hasData() && s.linearizable() {
		r.answers = &answers{books: make(map[string]*proof.Book)}
		r.deadlines = make(map[node.RequestID]time.Duration)
		events.Notes = r.answers.notes(r.checkVersion)
	}
	if s.promisesReturn() {
		r.returned = &returnedCheck{r: r, keys: make(map[string]*forkedKey)}
		events.Notes, o.applying, o.lossesCleared = r.returned.notes(), r.returned.applying, r.returned.lossesCleared
		o.forcing, events.Outdated = r.returned.forcing, r.returned.outdated
	}
	o.Events = func(*Host) *node.Events { return events }
	if r.checker != nil {
		r.checker.Prepare(&o)
	}
	if r.returned != nil && s.Node.WorkOffline {
		r.offline = newOfflineCheck(r, &o)
	}
	if check := o.AfterStep; s.Heal > 0 {
		o.AfterStep = func(step Step) {
			check(step)
			r.watchRecovery()
		}
	}
	if observer.Prepare != nil {
		observer.Prepare(&o)
	}
	if r.w, err = New(o); err != nil {
		return nil, err
	}
	if r.answers != nil {
		r.answers.w = r.w
	}
	return r, nil
}

// hasData reports whether anything is stored.
func (s Scenario) hasData() bool {
	return s.Checks.Data || s.Checks.Serves > 0 || slices.ContainsFunc(s.Workload, func(w Workload) bool { return w.Op != OpLookup })
}

// longestTimeout returns how long an operation of the workload may take at most.
func (s Scenario) longestTimeout() (longest time.Duration) {
	for i := range s.Workload {
		longest = max(longest, s.Workload[i].timeout())
	}
	return longest
}

// events returns what tells the oracle who serves.
func (r *runner) events() *node.Events {
	return &node.Events{Joined: func(n ring.Ref) {
		now := time.Duration(0)
		if r.w != nil {
			now = r.w.Now()
		}
		r.oracle.Add(now, n)
	}}
}

// run lets the scenario happen.
func (r *runner) run(ctx context.Context) error {
	if err := r.begin(); err != nil {
		return err
	}
	if err := r.advance(ctx, r.s.Duration); err != nil {
		return err
	}
	r.meter.stop(r.w)
	r.ring, r.grace = r.ringState(), r.longestGrace()
	if r.s.Heal == 0 { // settle undoes the faults, which would hide an outage
		r.keys = r.keyState()
	}
	r.settle()
	r.traceReturns()
	// What is under way ends by its deadlines, now that nothing is in its way.
	for last := r.w.Now() + r.s.longestTimeout(); r.open > 0 && r.w.Now() < last; {
		if err := r.advance(ctx, min(last, r.w.Now()+100*time.Millisecond)); err != nil {
			return err
		}
	}
	r.countOverdue()
	if err := r.heal(ctx); err != nil || r.commands == nil || r.recovered {
		return err
	}
	r.commands.audit()
	return r.w.err
}

func (r *runner) longestGrace() (longest time.Duration) {
	if r.s.hasData() {
		for _, number := range r.members {
			if p := r.w.Host(number).Process(); p != nil {
				longest = max(longest, p.Grace())
			}
		}
	}
	return longest
}

// begin makes the hosts of the start and sets everything going.
func (r *runner) begin() error {
	hosts, absent := r.w.addHosts(r.s.Nodes), r.s.absent()
	for class, servers := range r.s.spans() {
		for _, h := range hosts[servers.first:servers.end] {
			r.install(h, r.seatOf(class, h.Number()))
		}
	}
	starting := slices.DeleteFunc(slices.Clone(hosts), func(h *Host) bool { return absent(h.Number()) || r.plan.down[h.Number()] })
	founders := len(starting)
	if r.s.Start == StartJoin {
		founders = 1
	}
	r.position(starting[:founders]...)
	if err := r.w.bootstrap(starting[:founders]); err != nil {
		return err
	}
	r.oracle.changes = nil // of a large ring they are many, and nobody asks for them
	r.meter.init(r.s)
	for _, h := range hosts {
		r.adopt(h)
		if h.Running() {
			r.admit(h)
		} else {
			r.traceMember(h, traceAbsent)
		}
	}
	for i, h := range starting[founders:] {
		r.w.At(time.Duration(i+1)*r.s.JoinInterval, func() { r.join(h, "join") })
	}
	if r.checker != nil {
		r.checker.Start(r.w)
	}
	if r.observer.Start != nil {
		r.observer.Start(r.w)
	}
	if r.s.Checks.Serves > 0 {
		r.serves = newServesCheck(r)
		r.serves.start()
	}
	if r.s.Checks.Replicated > 0 {
		r.replicas = &replicatedCheck{r: r}
		r.replicas.start()
	}
	if r.offline != nil {
		r.offline.sample()
		r.offline.sampleHoldings()
	}
	r.startChurn()
	r.startFaults()
	r.startWorkload()
	return nil
}

// advance lets time pass until a moment, and writes the rows of the series on the way.
func (r *runner) advance(ctx context.Context, until time.Duration) error {
	for r.w.Now() < until {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		next := min(until, r.meter.next(), r.samples.next(), r.w.Now()+r.slice)
		began := time.Now()
		if err := r.w.Run(next); err != nil {
			return err
		}
		if r.w.Now() == r.meter.next() {
			r.countOverdue()
		}
		if r.w.Now() == r.samples.next() {
			r.sampleKeys()
		}
		r.meter.pass(r.w, r.keyState, r.observer.Row)
		r.adapt(time.Since(began))
	}
	return nil
}

// adapt makes the slices of virtual time take about a tenth of a second of real time each.
func (r *runner) adapt(took time.Duration) {
	switch {
	case took < 50*time.Millisecond:
		r.slice = min(2*r.slice, time.Hour)
	case took > 200*time.Millisecond:
		r.slice = max(r.slice/2, time.Microsecond)
	}
	if r.observer.Tick != nil {
		r.observer.Tick(r.w.Now(), r.w.Stats())
	}
}

// settle ends churn, faults and workload. If the ring is to heal, those processes come back that would have come back
// later. A server that is gone for good returns only with Scenario.Revive.
func (r *runner) settle() {
	r.calm = true
	if r.checker != nil {
		r.checked = r.coverage()
	}
	r.endFaults()
	if r.s.Heal == 0 {
		return
	}
	if r.s.Revive {
		for _, number := range r.needed() {
			r.hosts[number].returns = true
			r.revived++
		}
	}
	for i := range r.hosts {
		if st := &r.hosts[i]; st.phase == phaseAway && st.returns {
			r.join(r.w.Host(i), "restart")
		} else if st.phase == phaseLeaving {
			st.again = true
		}
	}
}

// heal demands that everything is as it should be within the time that the scenario allows.
func (r *runner) heal(ctx context.Context) error {
	if r.s.Heal == 0 {
		return nil
	}
	r.w.Net().SetLoss(0)
	r.w.Net().SetDuplicate(0)
	done, healed := false, time.Duration(0)
	r.w.Go(func() {
		if r.s.hasFault(faultCorrupt) {
			r.repairCorruption()
		}
		began := r.w.Now()
		took := r.checker.Heal(r.s.Heal) // excludes the time for reading the keys back
		healed = r.recovery.took(began + took)
		if r.returned != nil && r.checker.found == nil {
			// A peer that is no longer a replica of its keys begins their replay only with its first sweep.
			r.w.Sleep(2 * r.s.Node.SweepInterval)
			r.checker.Heal(r.s.Heal)
		}
		r.checkAvailable()
		if r.returned != nil && r.checker.found == nil {
			r.returned.judge()
		}
		if r.commands != nil && r.checker.found == nil && !r.recovered {
			r.commands.readBack()
		}
		done = true
	})
	for !done {
		if err := r.advance(ctx, r.w.Now()+100*time.Millisecond); err != nil {
			return err
		}
	}
	r.meter.healed = healed
	return nil
}

// result collects what the run has shown.
func (r *runner) result() *Result {
	if r.meter.measures {
		r.meter.stop(r.w) // the run has ended early
	}
	res := &Result{
		Scenario: r.s, Rows: r.meter.rows, Totals: r.meter.totals, Stats: r.w.Stats(), End: r.w.Now(), Healed: r.meter.healed, Checksum: r.w.Checksum(),
		Ring: r.ring, Keys: r.keys, Peers: r.peers, Revived: r.revived, Traffic: r.meter.traffic, Classes: r.meter.classTotals(),
		Episodes: r.episodes, Grace: r.grace,
	}
	res.Totals.Unavailable, res.Totals.Inspections = r.samples.unavailable/float64(max(1, r.samples.withKeys)), r.samples.withKeys
	if r.calm {
		res.Effects = r.finalEffects()
	}
	if r.checker != nil {
		if !r.calm {
			r.checked = r.coverage() // the run has ended early
		}
		res.Violation, res.Checked = r.checker.Violation(), r.checked
	}
	if a := r.answers; a != nil {
		if a.found != nil {
			res.Violation = a.found
		}
		if of := min(res.End, r.s.Duration); a.heard {
			res.Checked = append(res.Checked, Coverage{CoverAnswers, of, of})
		}
	}
	return res
}

// coverage returns how long the checks of the ring, the data and liveness have been active.
func (r *runner) coverage() []Coverage {
	list := r.checker.Coverage()
	if r.serves != nil {
		list = append(list, r.serves.coverage())
	}
	if r.replicas != nil {
		list = append(list, r.replicas.coverage())
	}
	return list
}

// event reports what has happened to a host, or to the network if number is -1.
func (r *runner) event(kind string, number int, note string) {
	if r.serves != nil {
		r.serves.changed()
	}
	if r.replicas != nil && kind != "join" && kind != "restart" { // a join counts from its start
		r.replicas.changed()
	}
	if kind != "join" && kind != "restart" && kind != "group" {
		r.disturbed()
	}
	if kind == "group" || kind == "night" {
		r.addEpisode(kind, r.w.Now(), r.w.Now())
	}
	if r.observer.Event != nil {
		r.observer.Event(Event{r.w.Now(), kind, number, note})
	}
	switch kind {
	case "crash", "stop", "join", "restart", "disk-lost":
		r.recoveryBegins()
	}
}

// outsideProblems reports what shows only when one looks at files and at the machine.
func (s Scenario) outsideProblems() []Problem {
	return append(s.fileProblems(), s.memoryProblems(availableMemory)...)
}
