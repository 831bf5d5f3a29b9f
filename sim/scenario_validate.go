package sim

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract/defaults"
	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

const (
	maxNodes  = 10_000_000
	maxVNodes = 1024
	maxBatch  = 4096
	maxKeys   = 100_000_000

	// The workloads of Redis commands need room for the journals and the internal keys of their objects.
	minCommandValueBytes = 32 << 10
	minCommandKeyBytes   = 128
)

// Validate returns a *ScenarioError that lists all problems of the scenario, or nil. Validate does not read the files
// that the scenario refers to, and does not check the available memory. Run and ReadScenario perform those additional
// checks.
func (s Scenario) Validate() error {
	if problems := s.problems(); len(problems) > 0 {
		return &ScenarioError{Problems: problems}
	}
	return nil
}

// problems returns everything that is wrong in the order of the fields.
func (s Scenario) problems() []Problem {
	var v validator
	v.count("nodes", s.Nodes, 1, maxNodes)
	v.count("memory", s.Memory, 0, min(1<<60, math.MaxInt))
	v.count("vnodes", s.VNodes, 1, maxVNodes)
	v.count("groups", s.Groups, 1, maxNodes)
	if s.Zones && s.Groups < 2 {
		v.bad("zones", "the field \"groups\" must be 2 or more, because each group becomes a zone")
	}
	v.classes(s)
	v.duration("duration", s.Duration, time.Millisecond)
	v.duration("warmup", s.Warmup, 0)
	if s.Warmup >= s.Duration {
		v.bad("warmup", "the value must be less than the run's duration (%v), but is %v", s.Duration, s.Warmup)
	}
	v.duration("heal", s.Heal, 0)
	v.duration("series", s.Series, time.Millisecond)
	if s.Series > 0 && s.Duration/s.Series > 1_000_000 {
		v.bad("series", "an interval of %v would produce more than a million rows in a run of %v", s.Series, s.Duration)
	}
	v.oneOf("start", s.Start, StartIdeal, StartJoin)
	v.duration("join-interval", s.JoinInterval, 0)
	if s.Start == StartJoin && s.Nodes > 1 && s.JoinInterval >= s.Duration {
		v.bad("join-interval", "the value must be less than the run's duration (%v), but is %v, so no server would join", s.Duration, s.JoinInterval)
	}
	v.oneOf("crash", s.Crash, CrashMachine, CrashProcess)
	v.oneOf("placement", s.Placement, ring.BySHA256.String(), ring.BySlot.String(), "")
	v.oneOf("ids", s.IDs, IDsRandom, IDsChosen, "")
	v.oneOf("preset", s.Preset, PresetDefault, PresetPaper, defaults.Preset, "")
	v.nodeConfig(s.Node)
	v.network(s.Network)
	v.duration("disk.sync-interval", s.Disk.SyncInterval, 0)
	v.duration("disk.sync-latency", s.Disk.SyncLatency, 0)
	v.duration("disk.record-latency", s.Disk.RecordLatency, 0)
	for _, p := range s.Gossip.problems() {
		v.bad("gossip."+p.Path, "%s", p.Message)
	}
	for i, c := range s.Churn {
		v.churn(fmt.Sprintf("churn[%d]", i), c, s)
	}
	for i, w := range s.Workload {
		v.workload(fmt.Sprintf("workload[%d]", i), w, s)
	}
	for i, f := range s.Faults {
		v.fault(fmt.Sprintf("faults[%d]", i), f, s)
	}
	v.duration("checks.every", s.Checks.Every, 0)
	v.duration("checks.serves", s.Checks.Serves, 0)
	v.duration("checks.replicated", s.Checks.Replicated, 0)
	if s.Checks.Replicated > 0 && !s.Checks.Data {
		v.bad("checks.replicated", "this check needs checks.data, which records the acknowledged writes")
	}
	if s.Checks.Replies && !s.hasCommands() {
		v.bad("checks.replies", "this check has no effect unless the workload has Redis commands, such as op: queue")
	}
	return v.problems
}

// nodeConfig passes on what package node finds.
func (v *validator) nodeConfig(c node.Config) {
	err := c.Validate()
	if err == nil {
		return
	}
	problems := []error{err}
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		problems = joined.Unwrap()
	}
	known := yamlfile.FieldNames(reflect.TypeFor[node.Config]())
	for _, p := range problems {
		name, requirement, _ := strings.Cut(p.Error(), " must ")
		if name = strings.ReplaceAll(name, " ", "-"); slices.Contains(known, name) {
			v.bad("node."+name, "the value must %s", requirement)
		} else {
			v.bad("node", "%v", p)
		}
	}
}

func (v *validator) network(n Network) {
	const path = "network.latency"
	l := n.Latency
	if v.oneOf(path+".model", l.Model, LatencyConstant, LatencyUniform, LatencyExponential, LatencySpace, LatencyInternet, LatencyMatrix) {
		fields := map[string][]string{
			LatencyConstant: {"mean"}, LatencyExponential: {"mean"}, LatencySpace: {"mean"}, LatencyUniform: {"min", "max"}, LatencyMatrix: {"file", "unit"},
		}[l.Model]
		v.only(path, "model: "+l.Model, l, append([]string{"model"}, fields...)...)
	}
	v.oneOf(path+".unit", l.Unit, "s", "ms", "us", "")
	v.duration(path+".mean", l.Mean, 0)
	v.duration(path+".min", l.Min, 0)
	v.duration(path+".max", l.Max, 0)
	if l.Model == LatencyUniform && (l.Max < l.Min || l.Max == 0) {
		v.bad(path+".max", `the value must be positive and at least as large as the field "min" (%v), but is %v`, l.Min, l.Max)
	}
	if l.Model == LatencyMatrix && l.File == "" {
		v.bad(path+".file", `this field is required, because the latency model "matrix" needs a file of round-trip times`)
	}
	v.fraction("network.loss", n.Loss)
	v.fraction("network.duplicate", n.Duplicate)
	v.count("network.bandwidth", n.Bandwidth, 0, min(1<<40, math.MaxInt))
}

func (v *validator) churn(path string, c Churn, s Scenario) {
	fields := map[string][]string{
		ChurnSessions:   {"on", "off", "absent", "stable", "return", "leave", "class"},
		ChurnPoisson:    {"joins", "leaves", "crashes", "off", "return", "floor", "class"},
		ChurnFlashCrowd: {"count", "within", "stay", "leave", "class"},
		ChurnTrace:      {"file", "class"},
		ChurnGroups:     {"interval", "share", "off", "return", "floor"},
		churnNights:     {"on", "off", "within", "leave"},
	}
	if !v.oneOf(path+".kind", c.Kind, ChurnSessions, ChurnPoisson, ChurnFlashCrowd, ChurnTrace, ChurnGroups, churnNights) {
		return
	}
	v.only(path, "kind: "+c.Kind, c, append([]string{"kind", "from", "until"}, fields[c.Kind]...)...)
	v.window(path, c.From, c.Until, s)
	v.distribution(path+".on", c.On, c.Kind == ChurnSessions || c.Kind == churnNights)
	v.distribution(path+".off", c.Off, c.Kind == churnNights)
	v.distribution(path+".stay", c.Stay, false)
	v.class(path, c.Class, s)
	if c.Absent != AbsentSteady {
		v.fraction(path+".absent", c.Absent)
	} else if on, _ := newSessions(c.On); math.IsInf(on.mean(), 1) || math.IsNaN(c.steadyAbsent()) {
		v.bad(path+".absent", "there is no steady state unless uptimes and downtimes have finite means")
	}
	v.fraction(path+".stable", c.Stable)
	v.fraction(path+".leave", c.Leave)
	v.fraction(path+".share", c.Share)
	v.oneOf(path+".return", c.Return, ReturnSame, ReturnNew, "")
	v.atLeastZero(path+".joins", c.Joins)
	v.atLeastZero(path+".leaves", c.Leaves)
	v.atLeastZero(path+".crashes", c.Crashes)
	v.count(path+".floor", c.Floor, 0, maxNodes)
	v.count(path+".count", c.Count, 0, maxNodes)
	v.duration(path+".within", c.Within, 0)
	v.duration(path+".interval", c.Interval, 0)
	switch {
	case c.Kind == ChurnFlashCrowd && c.Count == 0:
		v.bad(path, "set the field \"count\" to the number of servers that join")
	case c.Kind == ChurnTrace && c.File == "":
		v.bad(path, "set the field \"file\" to a trace file whose lines have the form time,node,event")
	case c.Kind == ChurnGroups && c.Interval == 0:
		v.bad(path, "set the field \"interval\" to the mean time between group failures")
	case c.Kind == ChurnGroups && s.Groups < 2:
		v.bad(path, "set the field \"groups\" to 2 or more at the top level of the scenario")
	}
}

func (v *validator) window(path string, from, until time.Duration, s Scenario) {
	v.duration(path+".from", from, 0)
	v.duration(path+".until", until, 0)
	if from >= s.Duration {
		v.bad(path+".from", "the value must be less than the run's duration (%v), but is %v", s.Duration, from)
	}
	if until != 0 && until <= from {
		v.bad(path+".until", `the time must be later than the field "from" (%v), but is %v`, from, until)
	}
}

func (v *validator) distribution(path string, d Distribution, required bool) {
	if d == (Distribution{}) {
		if required {
			v.bad(path, "this field is required; an example value is {mean: 1h}")
		}
		return
	}
	if _, err := newSessions(d); err != nil {
		v.bad(path, "%v", err)
	}
}

func (v *validator) workload(path string, w Workload, s Scenario) {
	if !v.oneOf(path+".op", w.Op, OpLookup, OpPut, OpGet, OpDelete, OpCas, OpIncr, OpTouch, OpQueue, OpBank, OpHash, OpZset, OpCounter, opSnapshot) {
		return
	}
	fields := []string{"op", "rate", "per", "clients", "from", "until", "keys", "distribution", "exponent", "timeout", "class"}
	if w.Op == OpLookup {
		fields = append(fields, "retries", "style")
		v.oneOf(path+".style", w.Style, node.Iterative.String(), node.Recursive.String(), "")
	} else {
		if fields = append(fields, "batch"); !isCommand(w.Op) {
			fields = append(fields, "retries", "level")
		} else {
			fields = append(fields, "read-only")
		}
		v.count(path+".batch", w.Batch, 0, maxBatch)
		if w.Keys < 1 {
			v.bad(path+".keys", "the number of keys must be at least 1, but is %d", w.Keys)
		}
	}
	switch w.Op {
	case OpPut:
		fields = append(fields, "value-bytes", "preload", "ttl")
	case OpTouch:
		fields = append(fields, "ttl")
		if w.TTL == 0 {
			v.bad(path+".ttl", "this field is required; an example value is 10s")
		}
	case OpCas:
		fields = append(fields, "value-bytes")
	case OpQueue, OpHash, OpZset, OpCounter:
		fields = append(fields, "tagged")
	}
	v.only(path, "op: "+w.Op, w, fields...)
	v.window(path, w.From, w.Until, s)
	if v.class(path, w.Class, s); w.Class != "" && s.servers(w.Class).len() == 0 {
		v.bad(path+".class", "the class has no initial server that could issue the operations")
	}
	if isCommand(w.Op) {
		v.commands(path, s)
	}
	if v.count(path+".clients", w.Clients, 0, maxNodes); w.Clients > 0 {
		if w.Rate != 0 || w.Per != "" || w.Batch != 0 {
			v.bad(path+".clients", `this field replaces the fields "rate", "per" and "batch"`)
		}
	} else if v.positive(path+".rate", w.Rate); w.Per == PerNode && w.Rate*float64(s.Nodes) > 1e9 {
		v.bad(path+".rate", "a rate of %v per node per second is too high for %d nodes", w.Rate, s.Nodes)
	}
	v.oneOf(path+".per", w.Per, PerGlobal, PerNode, "")
	v.count(path+".keys", w.Keys, 0, maxKeys)
	v.oneOf(path+".distribution", w.Distribution, Uniform, Zipf, "")
	if w.Exponent != 0 {
		v.positive(path+".exponent", w.Exponent)
		if w.Distribution != Zipf {
			v.bad(path+".exponent", `this field has no effect unless the field "distribution" is "zipf"`)
		}
	}
	if w.Distribution == Zipf && w.Keys < 1 {
		v.bad(path+".keys", "this field is required, because the zipf distribution needs the number of keys")
	}
	v.count(path+".value-bytes", w.ValueBytes, 0, s.Node.MaxValueBytes)
	if _, err := node.ParseLevel(w.Level); w.Level != "" && err != nil {
		v.oneOf(path+".level", w.Level, "one", "quorum", "all")
	}
	v.count(path+".retries", w.Retries, 0, 1000)
	v.duration(path+".timeout", w.Timeout, 0)
	v.duration(path+".preload", w.Preload, 0)
	v.duration(path+".ttl", w.TTL, 0)
	if w.TTL != 0 && (w.TTL < time.Millisecond || w.TTL > node.MaxTTL) {
		v.bad(path+".ttl", "the value must be between 1ms and %v, but is %v", node.MaxTTL, w.TTL)
	}
	if w.From+w.Preload >= s.Duration {
		v.bad(path+".preload", "%v is too long: preloading must finish before the run ends at %v", w.Preload, s.Duration)
	}
}

// commands checks the settings that a workload of Redis commands depends on.
func (v *validator) commands(path string, s Scenario) {
	if s.placement() != ring.BySlot {
		v.bad(path+".op", `Redis commands need the setting "placement: slot" at the top level of the scenario`)
	}
	if s.Node.MaxValueBytes < minCommandValueBytes || s.Node.MaxKeyBytes < minCommandKeyBytes {
		v.bad(path+".op", "Redis commands need at least %d for node.max-value-bytes and %d for node.max-key-bytes", minCommandValueBytes, minCommandKeyBytes)
	}
}

func (v *validator) fault(path string, f Fault, s Scenario) {
	var names []string
	for _, k := range faultKinds() {
		names = append(names, k.name)
	}
	if !v.oneOf(path+".kind", f.Kind, names...) {
		return
	}
	kind, fields := f.kind(), []string{"kind", "at", "for", "every", "until"}
	if kind.servers != noServers {
		fields = append(fields, "nodes", "count", "share", "group")
	}
	v.only(path, "kind: "+f.Kind, f, append(fields, strings.Fields(kind.fields)...)...)
	v.duration(path+".at", f.At, 0)
	if f.At >= s.Duration {
		v.bad(path+".at", "the value must be less than the run's duration (%v), but is %v", s.Duration, f.At)
	}
	v.duration(path+".for", f.For, 0)
	v.duration(path+".every", f.Every, 0)
	v.duration(path+".until", f.Until, 0)
	if f.Every > 0 && f.Every < time.Millisecond {
		v.bad(path+".every", "the value must be at least 1ms, but is %v", f.Every)
	}
	if f.Every > 0 && f.For == 0 && !kind.instant {
		v.bad(path+".for", "this field is required, because a repeating fault needs a duration")
	}
	if f.Until != 0 && (f.Every == 0 || f.Until <= f.At) {
		v.bad(path+".until", `this field requires the field "every", and must be later than the field "at" (%v); its value is %v`, f.At, f.Until)
	}
	v.victims(path, f, s)
	v.duration(path+".crash-after", f.CrashAfter, 0)
	if lasts := cmp.Or(f.For, s.Duration-f.At); f.CrashAfter > 0 && f.CrashAfter >= lasts {
		v.bad(path+".crash-after", "the value must be less than the fault's duration (%v), but is %v", lasts, f.CrashAfter)
	}
	v.fraction(path+".probability", f.Probability)
	v.shares(path+".shares", f.Shares)
	if kind.validate != nil {
		kind.validate(v, path, f, s)
	}
}

// victims checks who is hit.
func (v *validator) victims(path string, f Fault, s Scenario) {
	ways := 0
	for _, given := range []bool{len(f.Nodes) > 0, f.Count != 0, f.Share != 0, f.Group != 0, len(f.Shares) > 0} {
		if given {
			ways++
		}
	}
	if ways > 1 {
		v.bad(path, "set only one of the fields \"nodes\", \"count\", \"share\", \"group\" and \"shares\"")
	}
	if ways == 0 && f.kind().servers == someServers || f.CrashAfter > 0 && !f.selects() {
		v.bad(path, "select the affected servers with one of the fields \"nodes\", \"count\", \"share\" and \"group\"")
	}
	for i, n := range f.Nodes {
		v.count(fmt.Sprintf("%s.nodes[%d]", path, i), n, 0, maxNodes)
	}
	v.count(path+".count", f.Count, 0, maxNodes)
	v.fraction(path+".share", f.Share)
	if f.Group != 0 {
		v.count(path+".group", f.Group, 1, s.Groups)
	}
}

// shares checks the parts of a partition.
func (v *validator) shares(path string, shares []float64) {
	if shares == nil {
		return
	}
	sum := 0.0
	for _, x := range shares {
		v.fraction(path, x)
		sum += x
	}
	if len(shares) < 2 || sum < 0.999 || sum > 1.001 {
		v.bad(path, "the value must be a list of two or more fractions that add up to 1")
	}
}
