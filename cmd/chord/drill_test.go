package main

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/internal/testutil/testtier"
)

var (
	drillFirst = flag.Int("drill.first", 1, "seed of the first operator's drill")
	drillCount = flag.Int("drill.count", 0, "number of drills; 0 selects the default of the test tier")
	drillFlips = flag.Bool("drill.flips", true, "include corrupt disks among the incidents")
	drillLogs  = flag.Bool("drill.logs", false, "print the logs of the drill's servers")
)

// TestDrill is the operator's drill. Each seed draws a ring of whole servers on Pebble, and two or three incidents.
// Two properties are checked against the disks (drill_truth_test.go):
//
//   - If chord doctor says "healthy", every acknowledged write has all its replicas, or its loss has been reported.
//   - An operator who does only what chord doctor says (drill_operator_test.go) reaches a healthy ring, with every
//     write of which a copy has survived the incidents.
//
// A seed fixes the random choices but not the order of goroutines, so a failure may need -count to recur.
func TestDrill(t *testing.T) {
	count := *drillCount
	if count == 0 {
		count = testtier.Pick(1, 60)
	}
	for seed := *drillFirst; seed < *drillFirst+count; seed++ {
		memnet.Run(t, fmt.Sprint(seed), func(t *testing.T) {
			d := newDrill(t, uint64(seed))
			d.allFaults = true
			d.run()
		})
	}
}

// A server with --replicas 1 takes keys over and is then lost. chord recover must use the former replicas' copies.
func TestDrillOfFormerReplicas(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "30038", func(t *testing.T) { newDrill(t, 30038).run() })
}

// One server is lost while another moves, so that a node's key ranges name two addresses of the same replica.
func TestDrillOfMovedReplica(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Run(t, "40176", func(t *testing.T) { newDrill(t, 40176).run() })
}

// A full disk cannot remove a corrupt block. chord recover says so soon, and the doctor asks for space first.
func TestDrillOfFullCorruptDisk(t *testing.T) {
	testtier.FullOnly(t)
	memnet.Bubble(t, func(t *testing.T) {
		d := newDrill(t, 19)
		d.build(1, false)
		m := d.machines[0]
		d.crash(m)
		d.startAny(d.machines) // moves all records into tables
		d.fillDisk(m)
		d.crash(m)
		d.flipBit(m)
		d.startAny(d.machines)
		for i := range drillKeys {
			d.chord("get", string(drillKeyName(i)), "--timeout", "100ms", "--server", m.addr)
		}
		time.Sleep(10 * time.Second)
		if steps, _ := d.examine(); len(steps) == 0 || !strings.Contains(steps[0].Text, "can remove its corrupt blocks") {
			t.Errorf("the first advice is not to free up space:%s", describeAdvice(steps))
		}
		began := time.Now()
		_, _, stderr := d.chord("recover", "--yes", "--server", m.addr)
		if took := time.Since(began); took > time.Minute || !strings.Contains(stderr, "no space left") {
			t.Errorf("chord recover says after %v: %s", took, stderr)
		}
		d.operate()
		d.checkService()
	})
}

func (d *drill) run() {
	d.build(oneOf(d.rand, 1, 2, 3, 3, 3, 5), d.rand.IntN(2) == 0)
	for i := range 2 + d.rand.IntN(2) {
		d.strike(i == 0)
		// The next incident meets a failover, a recovery, or a ring that has come to rest.
		time.Sleep(oneOf(d.rand, 0, 0, 100*time.Millisecond, 2*time.Second, 5*time.Second, 20*time.Second))
		if d.rand.IntN(2) == 0 {
			d.write(drillKeys / 4)
		}
		switch d.rand.IntN(6) {
		case 0:
			d.operate()
		case 1, 2:
			d.examine()
		}
	}
	d.operate()
	d.checkService()
}

func oneOf[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }
