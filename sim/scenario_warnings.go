package sim

import (
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/input/yamlfile"
)

// Warnings describes the fields of a valid scenario that have no effect, or that bias its results. Each warning starts
// with the paths of those fields.
func (s Scenario) Warnings() []string {
	var v validator
	v.idleSettings(s)
	v.matrixWarnings(s.Network.Latency)
	v.padding(s)
	for i, c := range s.Churn {
		v.churnWarnings(fmt.Sprintf("churn[%d]", i), c, s)
	}
	for i, w := range s.Workload {
		if w.Clients > 0 {
			v.bad(fmt.Sprintf("workload[%d].clients", i), "waiting clients issue no operations, so the totals understate outages; use rate to measure availability")
		}
	}
	for i, f := range s.Faults {
		if !s.hasData() && f.kind().needsData {
			v.bad(fmt.Sprintf("faults[%d]", i), "no effect, because the servers store no keys")
		}
	}
	var warnings []string
	for _, p := range v.problems {
		warnings = append(warnings, p.Path+": "+p.Message)
	}
	return warnings
}

// dataSettings has the prefixes of the settings that only affect servers that store keys.
var dataSettings = strings.Fields(`disk. node.hedge-delay node.max-clock-ahead node.max-key-bytes node.max-value-bytes
	node.tombstone-grace node.fixed-tombstone-grace node.repair- node.batch- node.write-quorum node.read-quorum node.grace node.fixed-grace
	node.forget-dead node.sweep-interval node.settle-delay node.replica-timeout`)

// idleSettings reports the settings that differ from their defaults although nothing in the scenario uses them.
func (v *validator) idleSettings(s Scenario) {
	changed := changedPaths("", reflect.ValueOf(s), reflect.ValueOf(s.implied()))
	idle := func(applies bool, reason string, prefixes ...string) {
		paths := slices.DeleteFunc(slices.Clone(changed), func(path string) bool {
			return path == "gossip.on" || !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(path, p) })
		})
		if applies && len(paths) > 0 {
			v.bad(strings.Join(paths, ", "), "no effect, because %s", reason)
		}
	}
	usesGroups := s.Zones || slices.ContainsFunc(s.Churn, func(c Churn) bool { return c.Kind == ChurnGroups }) ||
		slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.Group > 0 })
	crashes := len(s.Churn) > 0 || slices.ContainsFunc(s.Faults, func(f Fault) bool { return f.kind().crashes || f.CrashAfter > 0 })
	hasKeys := s.hasData() || slices.ContainsFunc(s.Workload, func(w Workload) bool { return w.Keys > 0 })
	for _, name := range ignoredSettings {
		idle(true, "the setting is deprecated", "node."+name)
	}
	idle(!usesGroups, "no churn, fault or zone refers to groups", "groups")
	idle(!crashes, "no server crashes", "crash")
	idle(!hasKeys, "the workload has no keys", "placement")
	idle(s.Start != StartJoin, `start is not "join"`, "join-interval")
	idle(s.Heal == 0 || !s.hasData(), "it needs heal and stored keys", "revive")
	idle(!s.hasData(), "the servers store no keys", dataSettings...)
	for _, path := range []string{"node.replicas", "node.peer-to-peer"} { // these can also affect routing and leaves
		if !s.hasData() && s.Node.Replicas > 1 && slices.Contains(changed, path) {
			v.bad(path, "little or no effect, because the servers store no keys")
		}
	}
	idle(s.Node.Grace == 0, "node.grace is 0", "node.fixed-grace")
	idle(s.Node.PlainMaintenance, "node.plain-maintenance is set", "node.heal-interval")
	idle(!s.Gossip.On, "gossip is off", "gossip.", "node.routing-peers")
	idle(s.Gossip.On && (s.Gossip.Late == 0 || s.Gossip.LateBy == 0), "a delay needs both late and late-by", "gossip.late")
}

// changedPaths returns the paths of the fields in which two structs differ. It does not look into lists.
func changedPaths(path string, v, base reflect.Value) (paths []string) {
	for i, name := range yamlfile.FieldNames(v.Type()) {
		switch field := v.Field(i); {
		case field.Kind() == reflect.Struct:
			paths = append(paths, changedPaths(yamlfile.Join(path, name), field, base.Field(i))...)
		case field.Kind() != reflect.Slice && !field.Equal(base.Field(i)):
			paths = append(paths, yamlfile.Join(path, name))
		}
	}
	return paths
}

func (v *validator) matrixWarnings(l LatencySpec) {
	if l.Model != LatencyMatrix {
		return
	}
	m, err := readMatrix(l.File, l.Unit)
	if err != nil {
		return // Run reports it
	}
	if m.ambiguous {
		v.bad("network.latency.file", "the first row was read as the values of one of %d sites; write 0.0 in its first cell to confirm that, or a word if the row has site names", m.n)
	}
	if n := len(m.partial); n > 0 { // a misspelled name looks the same
		v.bad("network.latency.file", "%d of the sites have only a row or only a column, such as %q", n, m.partial[:min(n, 4)])
	}
	if m.gaps > 0 {
		v.bad("network.latency.file", "%d of the values were missing or 0 in only one direction, and were taken from the opposite direction or from a path through another site", m.gaps)
	}
	switch median := 2 * slices.Sorted(slices.Values(m.oneWay))[len(m.oneWay)/2]; {
	case l.Unit == "" && median < time.Millisecond:
		v.bad("network.latency.unit", "the median round trip is only %v; if the file is in seconds, set this field to s", median)
	case median <= time.Second: // even a satellite link is faster
	case l.Unit == "s":
		v.bad("network.latency.unit", "the median round trip is %v; if the file is in milliseconds, set this field to ms", median)
	case l.Unit != "us":
		v.bad("network.latency.unit", "the median round trip is %v; if the file is in microseconds, set this field to us", median)
	}
}

// padding reports initial servers that the traces omit, unless the scenario has clearly asked for them.
func (v *validator) padding(s Scenario) {
	if !s.followsTraces() {
		return
	}
	p, problems := s.planTraces()
	if others := s.Nodes - len(p.names); len(problems) == 0 && others > 0 && (p.numbered == 0 || s.Nodes == s.defaultNodes) {
		v.bad("nodes", "the ring has %d initial servers besides those of the trace, which never stops them", others)
	}
}

// similarNames reports the first two names in a trace that probably mean one server. It is not an error, because names
// such as Base64 identifiers can differ only in case.
func (v *validator) similarNames(path, file string) {
	t, err := ReadTrace(file)
	if err != nil {
		return // Run reports it
	}
	names := map[string]string{}
	for _, e := range t.firstEvents() {
		plain := leadingZeros.ReplaceAllString(strings.ToLower(e.Node), "$1$2")
		if other, ok := names[plain]; ok {
			v.bad(path, "%s:%d: %q and %q are different servers, although their names differ only in case or leading zeros", t.File, e.Line, other, e.Node)
			return
		}
		names[plain] = e.Node
	}
}

var leadingZeros = regexp.MustCompile(`(^|\D)0+(\d)`)

func (v *validator) churnWarnings(path string, c Churn, s Scenario) {
	on, off := mustSessions(c.On), mustSessions(c.Off)
	switch {
	case c.Kind == ChurnPoisson && c.Joins+c.Leaves+c.Crashes == 0:
		v.bad(path, "no effect, because joins, leaves and crashes are 0")
	case c.Kind == ChurnPoisson && c.Leaves+c.Crashes == 0 && (off != nil || c.Return != "" || c.Floor != 0):
		v.bad(fmt.Sprintf("%[1]s.off, %[1]s.return, %[1]s.floor", path), "no effect, because leaves and crashes are 0")
	case (c.Kind == ChurnPoisson || c.Kind == ChurnGroups) && off == nil && c.Return != "":
		v.bad(path+".return", "no effect, because without off no server returns or is replaced")
	case c.Kind == ChurnFlashCrowd && c.Leave > 0 && c.Stay == (Distribution{}):
		v.bad(path+".leave", "no effect, because without stay the servers never depart")
	case c.Kind == ChurnTrace:
		v.similarNames(path+".file", c.File)
	}
	if c.Kind != ChurnSessions {
		return
	}
	if s.withSessions(c).len() == 0 {
		v.bad(path, "no effect, because stable spares all %d servers", s.servers(c.Class).len())
		return
	}
	if off == nil && c.Return != ReturnNew {
		v.bad(path+".off", "without a downtime, servers restart at once, which other servers hardly notice; set off, or return: new")
	}
	cycle := on.mean() + off.mean()
	if math.IsInf(cycle, 1) {
		v.bad(path, "a distribution without a finite mean has no steady state, so the churn rate depends on warmup and duration")
		return
	}
	if off == nil || c.Absent == AbsentSteady {
		return
	}
	// With exponential sessions, the share of servers that are down approaches its mean exponentially. With others, it
	// can take many times the mean session, or oscillate, so a warm-up does not count.
	deviation := math.Abs(c.Absent - c.steadyAbsent())
	if on.kind == DistExponential && off.kind == DistExponential {
		deviation *= math.Exp(-float64(max(0, s.Warmup-c.From)) * cycle / (on.mean() * off.mean()))
	}
	if deviation > 0.05 {
		v.bad(path+".absent", `the measurement starts outside the steady state; set this field to "steady", which is %.2f here`, c.steadyAbsent())
	}
}
