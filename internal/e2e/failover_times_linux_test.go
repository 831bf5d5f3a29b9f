package e2e

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/chordkv/chord/internal/testutil/testtier"
)

var (
	failoverTrials = flag.Int("failover.trials", 1, "how often TestFailoverTimes repeats each fault, each time at another server")
	failoverHold   = flag.Duration("failover.hold", 5*time.Second, "how long each fault of TestFailoverTimes lasts")
	failoverRate   = flag.Int("failover.rate", 1000, "commands per second that the clients of TestFailoverTimes send in total")
	failoverCommit = flag.String("failover.commit", "", "commit whose chordd TestFailoverTimes measures, instead of the working tree's")
)

// afterReturn is the minimum time for which clients are observed after a fault has ended.
const afterReturn = 3 * time.Second

// TestFailoverTimes measures how long clients wait when a fault begins and when it ends, and prints a Markdown table.
// The servers have default settings and store their data on disk. Every server has Redis clients, which write
// constantly; only the clients of healthy servers count. The test asserts no duration. It needs root and nft, and its
// figures are meaningful only on an idle machine. To choose rings and faults, name their subtests:
//
//	CHORD_LONG=1 go test ./internal/e2e -v -timeout 0 -run 'TestFailoverTimes/TLS/hang' -failover.trials 5
func TestFailoverTimes(t *testing.T) {
	if !testtier.Long() {
		t.Skip("takes five minutes: set CHORD_LONG=1")
	}
	if *failoverTrials < 1 || *failoverHold <= 0 || *failoverRate < 1 {
		t.Fatal("-failover.trials, -failover.hold and -failover.rate must be positive")
	}
	quickTier(t)
	program := ""
	if *failoverCommit != "" {
		program = chorddOf(t, *failoverCommit)
	}
	faults := []fault{
		{"none", serving, func(*testbed, []*chordd) {}},
		faultKill, faultSIGTERM, faultHang, faultPowerLoss, faultIsolation, faultCutLink, faultBridge, faultMute, faultDeaf,
	}
	var table failoverTable
	for _, r := range []struct {
		name string
		spec ringSpec
	}{
		{"5 plaintext", ringSpec{servers: 5, program: program}},
		{"5 TLS", ringSpec{servers: 5, encrypted: true, program: program}},
		{"9 plaintext", ringSpec{servers: 9, program: program}},
	} {
		t.Run(r.name, func(t *testing.T) {
			b := startTestbed(t, r.spec)
			load := startTraffic(t, "load", b.ring, *failoverRate)
			load.waitServed(t, b.ring)
			for i, f := range faults {
				t.Run(f.name, func(t *testing.T) {
					for trial := range *failoverTrials {
						start, end := measureFault(t, b, b.rotated(i+trial), f, load)
						t.Logf("trial %d: at the start %v; at the return %v", trial+1, start, end)
						table.add(f.name, r.name, start, end)
					}
				})
			}
		})
	}
	fmt.Printf("\nLongest gap in seconds at the start / at the return, and errors at the start + at the return. Trials: %d\n\n%v\n",
		*failoverTrials, &table)
}

// measureFault causes a fault once. It returns what the clients of healthy servers saw during the fault, and from its
// end until the ring had recovered.
func measureFault(t *testing.T, b *testbed, ring []*chordd, f fault, load *traffic) (start, end disruption) {
	began := time.Now()
	f.begin(b, ring)
	time.Sleep(time.Until(began.Add(*failoverHold)))
	returned := time.Now()
	f.end(b, ring)
	time.Sleep(afterReturn) // before polling, which would disturb the measurement
	waitRecovered(t, ring)
	load.waitServed(t, ring)
	healthy := f.healthy(ring)
	return load.disruption(healthy, began, returned), load.disruption(healthy, returned, time.Now())
}

// failoverTable has a row for each fault and a column for each ring.
type failoverTable struct {
	faults, rings []string
	cells         map[[2]string][2]disruption // by fault and ring: at the start and at the return, of all trials
}

func (tb *failoverTable) add(fault, ring string, start, end disruption) {
	if tb.cells == nil {
		tb.cells = make(map[[2]string][2]disruption)
	}
	if !slices.Contains(tb.faults, fault) {
		tb.faults = append(tb.faults, fault)
	}
	if !slices.Contains(tb.rings, ring) {
		tb.rings = append(tb.rings, ring)
	}
	cell := tb.cells[[2]string{fault, ring}]
	tb.cells[[2]string{fault, ring}] = [2]disruption{cell[0].and(start), cell[1].and(end)}
}

func (tb *failoverTable) String() string {
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 1, ' ', 0)
	row := func(cells []string) { fmt.Fprintf(w, "| %s\t|\n", strings.Join(cells, "\t| ")) }
	header := []string{"Fault"}
	for _, ring := range tb.rings {
		header = append(header, ring, "Errors")
	}
	row(header)
	row(slices.Repeat([]string{"---"}, len(header)))
	for _, fault := range tb.faults {
		cells := []string{fault}
		for _, ring := range tb.rings {
			c, measured := tb.cells[[2]string{fault, ring}]
			if !measured {
				cells = append(cells, "", "")
				continue
			}
			cells = append(cells, fmt.Sprintf("%.2f / %.2f", c[0].gap.Seconds(), c[1].gap.Seconds()),
				fmt.Sprintf("%d + %d", len(c[0].errors), len(c[1].errors)))
		}
		row(cells)
	}
	_ = w.Flush() // a strings.Builder accepts every write
	return text.String()
}
