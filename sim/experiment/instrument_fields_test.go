package experiment_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/input/yamlfile"
	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// passiveFields only describe, observe or limit a run.
var passiveFields = strings.Fields("name description series checks memory node.max-attempts")

// otherWords has the alternatives for the fields that are words or lists.
var otherWords = map[string]string{
	"start": "join", "ids": "chosen random", "class": "unknown", "crash": "process", "placement": "slot sha256", "preset": "paper", "model": "space constant", "unit": "us", "file": "missing.csv",
	"kind": "constant exponential weibull lognormal deaf pause loss duplicate", "return": "new empty", "op": "get put hash", "style": "recursive", "per": "node",
	"distribution": "zipf uniform", "level": "all one", "shape": "dead loop", "nodes": "[2] [1,2]", "shares": "[0.3,0.3,0.4]",
}

// walkFields calls visit with the path of each field, and with other values for it.
func walkFields(path string, v reflect.Value, visit func(path string, values []string)) {
	switch {
	case slices.Contains(passiveFields, path):
	case v.Kind() == reflect.Struct:
		for i, name := range yamlfile.FieldNames(v.Type()) {
			walkFields(yamlfile.Join(path, name), v.Field(i), visit)
		}
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		for i := range v.Len() {
			walkFields(fmt.Sprintf("%s[%d]", path, i), v.Index(i), visit)
		}
	default:
		words := otherWords[path[strings.LastIndex(path, ".")+1:]]
		switch v.Interface().(type) {
		case bool:
			words = "true false"
		case time.Duration:
			words = "3s 300ms 7s 20ms 1h 0s"
		case int, int64, uint64:
			words = "2 1 3 4 8 200 0"
		case float64:
			words = "0.5 0.9 2"
		}
		visit(path, slices.DeleteFunc(strings.Fields(words), func(w string) bool { return w == fmt.Sprint(v) }))
	}
}

// wantFieldsMatter checks that each field with one of the prefixes changes the run, is refused, or causes a warning.
func wantFieldsMatter(t *testing.T, text string, prefixes ...string) {
	t.Helper()
	fingerprint := func(s sim.Scenario) string {
		res, err := sim.Run(t.Context(), s, sim.Observer{})
		if res == nil {
			t.Fatal(err)
		}
		return fmt.Sprint(res.Checksum, experiment.MetricsOf(res))
	}
	base := scenarioOf(t, text)
	unchanged := fingerprint(base)
	var idle []string
	walkFields("", reflect.ValueOf(base), func(path string, values []string) {
		if !slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(path, p) }) {
			return
		}
		silent := len(values) == 0
		for _, value := range values {
			s, err := experiment.With(base, path+"="+value)
			if err != nil {
				continue
			}
			warned := slices.ContainsFunc(s.Warnings(), func(w string) bool {
				fields, message, _ := strings.Cut(w, ": ")
				covers := func(field string) bool { return strings.HasPrefix(path+".", field+".") }
				return strings.Contains(message, "no effect") && slices.ContainsFunc(strings.Split(fields, ", "), covers)
			})
			changed := fingerprint(s) != unchanged
			if warned && changed {
				t.Errorf("%s=%s changes the run despite the warnings %q", path, value, s.Warnings())
			}
			if warned || changed {
				return
			}
			silent = true
		}
		if silent {
			idle = append(idle, path)
		}
	})
	if len(idle) > 0 {
		t.Errorf("%s\nThese fields change nothing, and cause no message: %v", text, idle)
	}
}

func TestInstrumentSettingsMatter(t *testing.T) {
	testtier.FullOnly(t)
	wantFieldsMatter(t, "nodes: 24\nduration: 40s\nnode: {successors: 4, max-hops: 3}\nnetwork: {loss: 0.1}\nworkload: [{op: lookup, rate: 5, keys: 50}]", "")
	const troubled = `
groups: 3
node: {successors: 4}
gossip: {on: true, wrong: 0.3, late: 0.2, late-by: 2s, rejoin: 5s}
churn: [{kind: poisson, joins: 0.05, crashes: 0.1, off: {mean: 5s}}]
faults: [{kind: partition, at: 10s, for: 20s}, {kind: clock, count: 3, offset: 400ms}]
workload: [{op: put, rate: 2, keys: 60, preload: 3s}, {op: get, rate: 2, keys: 60}, {op: delete, rate: 1, keys: 60}]
`
	wantFieldsMatter(t, troubled+"nodes: 8\nvnodes: 2\nduration: 70s", "node.", "disk.", "zones", "crash", "placement")
	wantFieldsMatter(t, troubled+"nodes: 12\nduration: 90s", "gossip.")
	for _, model := range []string{"constant", "exponential", "space", "uniform, max: 1s", "matrix, file: 'shipped:five-regions.csv'"} {
		wantFieldsMatter(t, "nodes: 5\nduration: 5s\nnetwork: {latency: {model: "+model+"}}", "network.latency")
	}
}

func TestInstrumentEntriesMatter(t *testing.T) {
	testtier.FullOnly(t)
	const ring = "nodes: 6\ngroups: 3\nduration: 15s\nplacement: slot\ndisk: {sync-latency: 1ms}\n"
	for _, churn := range []string{
		"sessions, on: {kind: pareto, shape: 3, mean: 5s}, off: {kind: lognormal, shape: 1, median: 1s}",
		"poisson, crashes: 0.3", "poisson, joins: 0.3", "poisson, leaves: 0.3, off: {mean: 1s}",
		"flash-crowd, count: 3, within: 5s", "flash-crowd, count: 3, stay: {mean: 5s}",
		"groups, interval: 4s", "groups, interval: 4s, off: {mean: 1s}", "nights, on: {mean: 4s}, off: {mean: 1s}",
		fmt.Sprintf("trace, file: %q", inputFile(t, "5,1,crash\n9,1,join\n11,2,crash\n")),
	} {
		wantFieldsMatter(t, ring+"churn: [{kind: "+churn+"}]", "churn")
	}
	for _, op := range []string{"put", "get", "delete", "cas", "incr", "touch, ttl: 1s", "queue", "bank", "hash", "zset", "counter", "put, distribution: zipf"} {
		wantFieldsMatter(t, ring+"faults: [{kind: loss, probability: 0.5, at: 5s, for: 5s}]\nworkload: [{rate: 3, keys: 5, op: "+op+"}, {op: cas, rate: 3, keys: 5}]", "workload[0]")
	}
	for _, fault := range []string{
		"partition", "reject, count: 1", "oneway, share: 0.2", "cut, count: 4", "bridge, count: 1", "mute, group: 1", "deaf, nodes: [1]",
		"loss, probability: 0.1", "duplicate, probability: 0.1", "late, probability: 0.1", "slow, factor: 3", "disk, factor: 3",
		"full, count: 2", "pause, count: 1, every: 2s", "stall, count: 3", "crash, count: 1", "rolling", "rollback, nodes: [1]", "clock, offset: 1s",
	} {
		wantFieldsMatter(t, ring+"workload: [{op: put, rate: 3, keys: 9}, {op: queue, rate: 5, keys: 2}]\nfaults: [{at: 2s, for: 5s, kind: "+fault+"}]", "faults")
	}
	wantFieldsMatter(t, ring+"workload: [{op: hash, rate: 20, keys: 3}]\nfaults: [{kind: downgrade}]", "faults")
	for _, fault := range []string{"scramble", "corrupt, count: 1"} {
		wantFieldsMatter(t, ring+"workload: [{op: put, rate: 9, keys: 9}]\nfaults: [{at: 5s, kind: "+fault+"}]", "faults")
	}
}
