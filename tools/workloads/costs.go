package main

import (
	"cmp"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
)

// costs is what all servers of a system together spend on one operation.
type costs struct {
	cpu      float64 // microseconds
	messages float64 // TCP segments with data, from one server to another
}

// A meter holds a system's counters at the start of a measurement.
type meter struct {
	system   *system // nil if it is not metered
	usages   []usage
	segments map[socket]int
	err      error
}

func (s *system) startMeter() meter {
	if !s.metered {
		return meter{}
	}
	segments, err := s.segments()
	return meter{s, s.usages(), segments, err}
}

// stop returns the costs since the start, divided by a number of operations.
func (m meter) stop(operations int) (c costs, err error) {
	if m.system == nil || operations == 0 {
		return c, nil
	}
	for i, now := range m.system.usages() {
		c.cpu += (now.cpu - m.usages[i].cpu).Seconds() * 1e6 / float64(operations)
	}
	segments, err := m.system.segments()
	for s, n := range segments {
		c.messages += float64(n-m.segments[s]) / float64(operations)
	}
	return c, cmp.Or(m.err, err)
}

type socket struct{ local, peer string }

// segments returns the segments with data that each open socket between two servers has sent.
func (s *system) segments() (map[socket]int, error) {
	out, err := exec.Command("ss", "--tcp", "--info", "--numeric", "--processes", "--oneline", "state", "established").Output()
	if err != nil {
		return nil, fmt.Errorf("count messages with ss: %w", err)
	}
	return parseSegments(string(out), s.pids), nil
}

var socketLine = regexp.MustCompile(`^\d+\s+\d+\s+(\S+)\s+(\S+)\s.*?pid=(\d+)`)

func parseSegments(listing string, pids []string) map[socket]int {
	sent := make(map[socket]int)
	for line := range strings.Lines(listing) {
		if m := socketLine.FindStringSubmatch(line); m != nil && slices.Contains(pids, m[3]) {
			_, count, _ := strings.Cut(line, " data_segs_out:") // absent if it is zero
			count, _, _ = strings.Cut(count, " ")
			sent[socket{m[1], m[2]}], _ = strconv.Atoi(count)
		}
	}
	for s := range sent {
		if _, toServer := sent[socket{s.peer, s.local}]; !toServer {
			delete(sent, s)
		}
	}
	return sent
}

// reportCosts is like report, for costs. Its ratios divide the first system's costs by those of the line's system.
func reportCosts(w io.Writer, all []*series) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', tabwriter.AlignRight)
	fmt.Fprint(table, "workload\tsystem\ttotal-cpu-us/op\tratio\trange\tmessages/op\tratio\trange\t\n")
	var first *series
	for _, s := range all {
		if first == nil || first.workload != s.workload {
			first = s
		}
		cpu := compareCost(first, s, func(c costs) float64 { return c.cpu })
		messages := compareCost(first, s, func(c costs) float64 { return c.messages })
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t\n", s.workload, s.system, cpu, messages)
	}
	return table.Flush()
}

// compareCost returns the three columns of one cost.
func compareCost(first, s *series, cost func(costs) float64) string {
	var values, ratios []float64
	for round, sample := range s.samples {
		values = append(values, cost(sample.costs))
		ratios = append(ratios, cost(first.samples[round].costs)/cost(sample.costs))
	}
	if s == first || slices.Contains(values, 0) {
		return fmt.Sprintf("%.3f\t-\t-", median(values))
	}
	return fmt.Sprintf("%.3f\t%.2f\t%.2f to %.2f", median(values), median(ratios), slices.Min(ratios), slices.Max(ratios))
}
