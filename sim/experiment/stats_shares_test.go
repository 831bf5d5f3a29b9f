package experiment

import (
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/testutil/testtier"
	"github.com/chordkv/chord/sim"
)

// resample draws samples of n runs from a population. It returns the shares of the samples that have an interval,
// and of those whose interval misses the population's mean.
func resample(t *testing.T, metric Value, population []Outcome, n int) (given, missed float64) {
	t.Helper()
	const samples = 1000
	rng, mean, sample := rand.New(rand.NewPCG(1, uint64(n))), Mean(metricValues(population, metric.Name)), make([]Outcome, n)
	for range samples {
		for i := range sample {
			sample[i] = population[rng.IntN(len(population))]
		}
		low, high := estimateMetric(metric, sample).bounds()
		if math.IsNaN(low) {
			continue
		}
		if isShare(metric.Name) && (low < 0 || high > 1) {
			t.Fatalf("%s: the interval of %v is %v to %v", metric.Name, metricValues(sample, metric.Name), low, high)
		}
		given += 1.0 / samples
		if rounding := 1e-9 * mean; mean < low-rounding || mean > high+rounding {
			missed += 1.0 / samples
		}
	}
	return given, missed
}

func TestIntervalsCover(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	outage := func(chance float64) float64 {
		if rng.Float64() >= chance {
			return 0
		}
		return rng.ExpFloat64() / 20
	}
	for name, draw := range map[string]func() float64{
		"normal":            func() float64 { return 0.1 + rng.NormFloat64()/100 },
		"log-normal":        func() float64 { return math.Exp(rng.NormFloat64()) / 200 },
		"common outages":    func() float64 { return outage(0.6) },
		"rare outages":      func() float64 { return outage(0.1) },
		"noise and outages": func() float64 { return rng.ExpFloat64()/500 + outage(0.25) },
		"successes":         func() float64 { return 1 - outage(0.3) },
		"all or nothing":    func() float64 { return math.Ceil(outage(0.3)) },
	} {
		population := make([]Outcome, 5000)
		for i := range population {
			population[i] = Outcome{Metrics: Values([]Metric{{Name: "keys_lost", Value: draw()}})}
		}
		for _, n := range []int{3, 5, 10, 20, 100} {
			given, missed := resample(t, Value{Name: "keys_lost", Digits: 5}, population, n)
			if missed > 0.13*given || n >= 20 && missed > 0.08*given || n == 100 && given < 0.9 {
				t.Errorf("%s, %d runs: %.3f of the samples have an interval, and %.3f miss the mean", name, n, given, missed)
			}
		}
	}
}

// TestIntervalsOfSweepCover resamples every metric that a sweep averages.
func TestIntervalsOfSweepCover(t *testing.T) {
	testtier.FullOnly(t)
	for name, text := range map[string]string{
		"two crashes rarely cost a quorum": `
nodes: 24
duration: 6s
faults: [{kind: crash, at: 4s, count: 2}]
workload: [{op: put, rate: 5, keys: 100, preload: 2s}, {op: lookup, rate: 20}]`,
		"nearly 1% of the lookups wait for a timeout": `
nodes: 30
duration: 1m
gossip: {on: true}
churn: [{kind: sessions, on: {mean: 8m}, return: new}]
workload: [{op: lookup, rate: 30}]`,
	} {
		s, err := sim.ParseScenario("rare.yaml", []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		var runs []Outcome
		for s.Seed = 1; s.Seed <= 150; s.Seed++ {
			res, err := sim.Run(t.Context(), s, sim.Observer{})
			if err != nil {
				t.Fatal(err)
			}
			runs = append(runs, Outcome{Metrics: Values(MetricsOf(res))})
		}
		for m, metric := range runs[0].Metrics {
			population := slices.DeleteFunc(slices.Clone(runs), func(o Outcome) bool { return o.Metrics[m].Value == nil })
			if len(population) == 0 || strings.HasPrefix(metric.Name, marginOf) {
				continue
			}
			for _, n := range []int{3, 10, 30} {
				given, missed := resample(t, metric, population, n)
				t.Logf("%s: %s, %d runs: %.3f of the samples have an interval, and %.3f miss the mean", name, metric.Name, n, given, missed)
				if missed > 0.1 || given < 0.999 && !isShare(metric.Name) {
					t.Errorf("%s: the intervals of %s from %d runs are withheld, or miss the mean, too often", name, metric.Name, n)
				}
			}
		}
	}
}
