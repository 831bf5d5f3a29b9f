package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func flagsOf(draws []scenarioDraw) (flags []string) {
	for _, d := range draws {
		flags = append(flags, d.String())
	}
	return flags
}

func TestASeedDrawsEveryScenarioOnce(t *testing.T) {
	all := selectScenarios("all")
	draws := drawScenarios(all, 7, dimensions{})
	names, rings, starts := map[string]bool{}, map[ringConfig]bool{}, 0
	for i, d := range draws {
		names[d.name], rings[d.ring] = true, true
		if i == 0 || d.ring != draws[i-1].ring {
			starts++
		}
	}
	if len(draws) != len(all) || len(names) != len(all) || starts != len(rings) {
		t.Errorf("got %d draws of %d scenarios on %d rings, want %d of %[4]d on %d", len(draws), len(names), starts, len(all), len(rings))
	}
	if !slices.Equal(flagsOf(draws), flagsOf(drawScenarios(all, 7, dimensions{}))) {
		t.Error("one seed gives different draws")
	}
	if slices.Equal(flagsOf(draws), flagsOf(drawScenarios(all, 8, dimensions{}))) {
		t.Error("two seeds give the same draws")
	}
}

func TestPrintedFlagsReplayTheScenario(t *testing.T) {
	bin := t.TempDir()
	for _, program := range []string{"chord", "chordd"} {
		if err := os.WriteFile(filepath.Join(bin, program), nil, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, want := range flagsOf(drawScenarios(selectScenarios("all"), 7, dimensions{})) {
		o, err := parse(append(strings.Fields(want), "-bin", bin))
		if err != nil {
			t.Fatalf("%s: %v", want, err)
		}
		if got := flagsOf(o.scenarioDraws()); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	for _, flags := range []string{"-scenario bul", "-count 5", "-scenario bulk -count 5", "-scenario bulk -size 5", "-scenario deadline/go/long -count 30001"} {
		if _, err := parse(append(strings.Fields(flags), "-bin", bin)); err == nil {
			t.Errorf("%s is accepted", flags)
		}
	}
}

func TestEachBulkFloorCanBeMissed(t *testing.T) {
	good := besideResult{memoryMiB: 256}
	good.heavy.counts[succeeded] = 1
	good.memcached.Counts[succeeded], good.memcached.Counts[unknown] = 90, 10
	if err := good.judgeBulk(256); err != nil {
		t.Fatal(err)
	}
	for name, spoil := range map[string]func(*besideResult){
		"light Redis":     func(r *besideResult) { r.redis.Counts[overloaded]++ },
		"light memcached": func(r *besideResult) { r.memcached.Counts[overloaded]++ },
		"takeover":        func(r *besideResult) { r.takeovers++ },
		"memory":          func(r *besideResult) { r.memoryMiB++ },
		"no success":      func(r *besideResult) { r.heavy.counts[succeeded]-- },
	} {
		r := good
		spoil(&r)
		if r.judgeBulk(256) == nil {
			t.Errorf("%s: the result passes", name)
		}
	}
}

func TestOutcomesMustSuitTheValidity(t *testing.T) {
	for _, test := range []struct {
		v        validity
		outcomes []kind
		want     bool
	}{
		{valid, []kind{succeeded, overloaded, busy, disconnected}, true},
		{valid, []kind{overloaded}, false},
		{valid, []kind{succeeded, unknown}, false},
		{valid, []kind{succeeded, other}, false},
		{valid, []kind{succeeded, disconnected}, false},
		{valid, []kind{succeeded, timedOut}, false},
		{queued, []kind{succeeded, unknown, timedOut}, true},
		{queued, []kind{timedOut}, false},
		{slow, []kind{succeeded, unknown}, true},
		{slow, []kind{succeeded, other}, false},
		{oversized, []kind{other, disconnected}, true},
		{oversized, []kind{other, succeeded}, false},
		{oversized, []kind{other, unknown}, false},
		{oversized, []kind{overloaded, disconnected}, false},
		{doubtful, []kind{succeeded, other}, true},
		{doubtful, []kind{unknown}, false},
	} {
		var outcomes tally
		for _, k := range test.outcomes {
			outcomes.add(outcome{kind: k}, 1)
		}
		if err := test.v.judge(outcomes); (err == nil) != test.want {
			t.Errorf("validity %d with %v: got %v, want a pass: %v", test.v, outcomes, err, test.want)
		}
	}
}

// The ring of this test needs 1 ms for each write, so 333 writes fit a deadline of 1 s.
func TestABurstIsJudgedOnlyIfItFits(t *testing.T) {
	for _, test := range []struct {
		count     int
		mayShrink bool
		refuses   func(dimensions) bool
		want      string
	}{
		{300, true, func(dimensions) bool { return false }, "<nil>"},
		{300, true, func(d dimensions) bool { return d.deadline <= time.Second }, "although the burst fits"},
		{300, true, func(d dimensions) bool { return d.deadline == ampleDeadline }, "with a deadline of 1m30s"},
		{5000, true, func(d dimensions) bool { return d.deadline <= time.Second && d.count > 333 }, "<nil>"},
		{5000, true, func(d dimensions) bool { return d.deadline <= time.Second && d.count > 200 }, "although the burst fits"},
		{5000, false, func(d dimensions) bool { return d.deadline <= time.Second }, "cannot be judged"},
	} {
		_, err := judgeBurst(dimensions{test.count, 1, time.Second}, test.mayShrink, func(d dimensions) (burstResult, error) {
			res := burstResult{took: time.Duration(d.count) * time.Millisecond}
			if test.refuses(d) {
				res.outcomes.counts[overloaded]++
			}
			return res, nil
		})
		if !strings.Contains(fmt.Sprint(err), test.want) {
			t.Errorf("%d writes: got %v, want %q", test.count, err, test.want)
		}
	}
}
