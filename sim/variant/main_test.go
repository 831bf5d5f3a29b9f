package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
)

func smallScenario(t *testing.T) sim.Scenario {
	t.Helper()
	s, err := sim.ParseScenario("variant", []byte(scenario))
	if err != nil {
		t.Fatal(err)
	}
	s.Nodes, s.Warmup, s.Duration, s.Churn[0].On.Mean = 60, 2*time.Minute, 4*time.Minute, 20*time.Minute
	return s
}

func TestCompare(t *testing.T) {
	var out strings.Builder
	if err := compare(t.Context(), &out, smallScenario(t), 2); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`the same [1-9]\d+ joins and crashes`,
		`(?m)^chord +\S+ ± \S+ +0\.00 ± 0\.00 `,
		`(?m)^cautious-hops +\S+ ± \S+ +[1-9]\.\d\d ± `, // at least one extra hop
	} {
		if !regexp.MustCompile(want).MatchString(out.String()) {
			t.Errorf("no match for %s in\n%s", want, &out)
		}
	}
}

// Every variant changes the routing but not the churn, and the record of the churn does detect a different schedule.
func TestOnlyTheRoutingDiffers(t *testing.T) {
	s := smallScenario(t)
	record := func(rules *ring.Rules) (sim.Tally, []change) {
		totals, churn, err := run(t.Context(), s, rules)
		if err != nil {
			t.Fatal(err)
		}
		return totals.Lookups.Hops, churn
	}
	baseHops, baseChurn := record(nil)
	for _, v := range variants[1:] {
		if hops, churn := record(v.rules); slices.Equal(hops, baseHops) || !slices.Equal(churn, baseChurn) {
			t.Errorf("%s: hops %v and churn %v; Chord has hops %v and churn %v", v.name, hops, churn, baseHops, baseChurn)
		}
	}
	s.Seed++
	if _, churn := record(nil); slices.Equal(churn, baseChurn) {
		t.Error("two seeds gave the same churn")
	}
}
