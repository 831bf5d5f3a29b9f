package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"text/tabwriter"
)

// A series holds the samples of one workload on one system, one for each round.
type series struct {
	workload, system string
	samples          []sample
}

// report prints one line for each series, followed by an example of each series' errors. The first series of each
// workload is the one whose throughput is compared with the others.
func report(w io.Writer, all []*series) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "workload\tsystem\tops/s\tratio\trange\tp99-ms\tp99/set\tfailed\tcpu-us/op\trss-MiB\t\n")
	var first *series
	var notes string
	for _, s := range all {
		ratio, spread := "-", "-"
		if first == nil || first.workload != s.workload {
			first = s
		} else {
			ratios := make([]float64, len(s.samples))
			for round := range ratios {
				ratios[round] = first.samples[round].rate / s.samples[round].rate
			}
			ratio = fmt.Sprintf("%.2f", median(ratios))
			spread = fmt.Sprintf("%.2f to %.2f", slices.Min(ratios), slices.Max(ratios))
		}
		rate, p99, cpu := s.medians()
		relative := 0.0
		for _, set := range all {
			if set.workload == "set" && set.system == s.system {
				_, base, _ := set.medians()
				relative = p99 / base
			}
		}
		failed, failure, memory := 0, "", 0.0
		for _, sample := range s.samples {
			failed, failure = failed+sample.failed, cmp.Or(failure, sample.failure)
			memory = max(memory, sample.memory)
		}
		if failed > 0 {
			notes += fmt.Sprintf("%s on %s: %.120s\n", s.workload, s.system, failure)
		}
		fmt.Fprintf(table, "%s\t%s\t%.0f\t%s\t%s\t%.1f\t%s\t%d\t%s\t%s\t\n",
			s.workload, s.system, rate, ratio, spread, p99, optional(relative), failed, optional(cpu), optional(memory))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	_, err := io.WriteString(w, notes)
	return err
}

func (s *series) medians() (rate, p99, cpu float64) {
	var rates, p99s, cpus []float64
	for _, sample := range s.samples {
		rates, p99s, cpus = append(rates, sample.rate), append(p99s, sample.p99), append(cpus, sample.cpu)
	}
	return median(rates), median(p99s), median(cpus)
}

func median(values []float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// optional formats a figure that is 0 if it was not measured.
func optional(figure float64) string {
	if figure == 0 {
		return "-"
	}
	return fmt.Sprintf("%.1f", figure)
}
