// Command record serves the browser tests in tools/browser, whose module cannot import the simulator. It records the
// scenario in the first argument to the file in the second, and prints as JSON what the page should show.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"slices"
	"time"

	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/replay"
)

// moment is the state of the ring, read directly from the simulator.
type moment struct {
	At     int64               // microseconds
	Wrong  int                 // nodes whose successor is not the next node
	Tables map[string][]string // by server, for up to 30 servers: "ROWS START END NODE SOURCE"
}

type lookup struct {
	At          int64
	From, Owner string
	Hops        []string // "SERVER VIA"
}

func main() {
	text, err := os.ReadFile(os.Args[1])
	check(err)
	s, err := sim.ParseScenario(os.Args[1], text)
	check(err)
	var out struct {
		Moments []moment
		Lookup  *lookup // a successful lookup with several hops
	}
	var world *sim.World
	var hops []string
	recorder := replay.NewRecorder(s)
	res, err := sim.Run(context.Background(), s, recorder.Observe(sim.Observer{
		Start: func(w *sim.World) { world = w },
		Row:   func(sim.Row) { out.Moments = append(out.Moments, look(world)) },
		Lookup: func(a sim.LookupAttempt) {
			hops = nil
			for _, h := range a.Hops {
				hops = append(hops, h.Node.Addr+" "+h.Via.String())
			}
		},
		End: func(op *sim.Operation) { // follows the last attempt in the same step
			if out.Lookup == nil && op.Outcome == sim.Done && op.Hops > 1 && op.Timeouts == 0 {
				out.Lookup = &lookup{op.Begin.Microseconds(), world.Host(op.From).Addr(), op.Owner.Addr, hops}
			}
		},
	}))
	check(err)
	check(os.WriteFile(os.Args[2], recorder.Page(res), 0o600))
	check(json.NewEncoder(os.Stdout).Encode(out))
}

func look(w *sim.World) moment {
	m := moment{At: int64(w.Now() / time.Microsecond), Tables: map[string][]string{}}
	var views []ring.View
	for _, h := range w.Hosts() {
		p := h.Process()
		if p == nil {
			continue
		}
		id := p.Nodes()[0].ID
		v, err := p.Neighbors(id)
		if err != nil {
			continue
		}
		if views = append(views, v); len(views) > 30 {
			continue
		}
		for _, run := range ring.FingerTable(v, p.Fingers(id)) {
			rows := fmt.Sprint(run.First)
			if run.Last > run.First {
				rows += fmt.Sprint("–", run.Last)
			}
			start, end := ring.FingerStart(id, run.First), ring.FingerStart(id, run.Last+1)
			m.Tables[h.Addr()] = append(m.Tables[h.Addr()], fmt.Sprintf("%s %x %x %s %s", rows, start[:], end[:], run.Node.Addr, run.Source))
		}
	}
	slices.SortFunc(views, func(a, b ring.View) int { return a.Self.ID.Compare(b.Self.ID) })
	for i, v := range views {
		if len(v.Succs) == 0 || v.Succs[0] != views[(i+1)%len(views)].Self {
			m.Wrong++
		}
	}
	return m
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
