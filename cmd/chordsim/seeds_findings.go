package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/sim"
	"github.com/chordkv/chord/sim/experiment"
)

// seedResult is what became of one seed.
type seedResult struct {
	Seed      uint64 `json:"seed"`
	Header    string `json:"header"` // what was run, on one line
	Violation string `json:"violation,omitempty"`
	Events    uint64 `json:"events"`
	Checksum  string `json:"checksum"`
	Scenario  string `json:"scenario,omitempty"` // file that shows the violation again
	Smaller   string `json:"smaller,omitempty"`  // file of a smaller scenario that the same check fails

	err     error // the violation
	checked []sim.Coverage
	answers experiment.Answers
	keys    sim.KeyState
	peers   sim.PeerTotals
	revived int
	effects []sim.Effect
}

// errEnough ends a search that has found what it was for.
var errEnough = errors.New("enough seeds have failed")

// findings collects what became of the seeds.
type findings struct {
	mu     sync.Mutex
	most   int
	done   int
	events uint64
	failed []seedResult

	checked []sim.Coverage // sums of all
	answers experiment.Answers
	keys    keyTotals
	peers   sim.PeerTotals
	faults  map[string]int // realized events by sim.Effect.Event
}

// keyTotals sums up what became of the keys of all seeds.
type keyTotals struct {
	Keys        int `json:"keys,omitempty"`
	Unavailable int `json:"keys_unavailable,omitempty"`
	Lost        int `json:"keys_lost,omitempty"`
	StillLost   int `json:"keys_lost_at_end,omitempty"`
	Revived     int `json:"revived,omitempty"` // servers
}

func (k keyTotals) text() string {
	var parts []string
	if k.Keys > 0 {
		parts = append(parts, fmt.Sprintf("Of %s, %s were unavailable at the end, and %s lost an acknowledged value.",
			cli.Plural(int64(k.Keys), "key"), cli.GroupDigits(int64(k.Unavailable)), cli.GroupDigits(int64(k.Lost))))
	}
	if back := k.Lost - k.StillLost; back > 0 {
		parts = append(parts, fmt.Sprintf("By the end, %s of those had been replayed or written again.", cli.GroupDigits(int64(back))))
	}
	if k.Revived > 0 {
		parts = append(parts, fmt.Sprintf("The simulator revived %s that had crashed for good, because the scenario sets revive.", cli.Plural(int64(k.Revived), "server")))
	}
	return strings.Join(parts, " ")
}

// add returns errEnough when so many seeds have failed that the search is over.
func (f *findings) add(r seedResult) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.done++
	f.events += r.Events
	f.answers.Add(r.answers)
	f.peers.Add(r.peers)
	f.keys.Keys += r.keys.Written
	f.keys.Unavailable += r.keys.Unavailable
	f.keys.Lost += r.keys.EverLost
	f.keys.StillLost += r.keys.Lost
	f.keys.Revived += r.revived
	for _, e := range r.effects {
		if strings.HasPrefix(e.Entry, "faults") && e.Event != "affected servers" { // that row only details the one before it
			f.faults[e.Event] += e.Realized
		}
	}
	for i, c := range r.checked {
		if i == len(f.checked) {
			f.checked = append(f.checked, sim.Coverage{Check: c.Check})
		}
		f.checked[i].Active += c.Active
		f.checked[i].Of += c.Of
	}
	if r.Violation != "" {
		f.failed = append(f.failed, r)
	}
	if len(f.failed) >= f.most {
		return errEnough
	}
	return nil
}

func (f *findings) count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.failed)
}

// ineffective returns the kinds of fault that took effect with no seed.
func (f *findings) ineffective() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.faults)), func(kind string) bool { return f.faults[kind] > 0 })
}

// unchecked returns an error if a check was active with no seed.
func (f *findings) unchecked() error { return (&sim.Result{Checked: f.checked}).Unchecked() }

// seedsJSON is what seeds prints with -o json.
type seedsJSON struct {
	Scenario string        `json:"scenario"`
	First    uint64        `json:"first"`
	Count    int           `json:"count"`
	Done     int           `json:"done"`
	Events   uint64        `json:"events"`
	Failed   []seedResult  `json:"failed"`
	Checked  []checkedJSON `json:"checked"`
	experiment.Answers
	keyTotals
	sim.PeerTotals
	Ineffective []string `json:"ineffective_faults,omitempty"`
}

// checkedJSON says for how long a check was active, in seconds of virtual time over all seeds.
type checkedJSON struct {
	Check  string  `json:"check"`
	Active float64 `json:"active_s"`
	Of     float64 `json:"of_s"`
}

func (a *app) showSeeds(s sim.Scenario, f seedsFlags, found *findings) error {
	if a.JSON() {
		checked := []checkedJSON{}
		for _, c := range found.checked {
			checked = append(checked, checkedJSON{c.Check, c.Active.Seconds(), c.Of.Seconds()})
		}
		return a.PrintJSON(seedsJSON{s.Name, f.first, f.count, found.done, found.events, append([]seedResult{}, found.failed...), checked, found.answers, found.keys, found.peers, found.ineffective()})
	}
	for _, r := range found.failed {
		a.Printf("%s\n  %s\n  %s\n", r.Header, firstLine(r.Violation), replayLine(f.again(r.Scenario)))
		if r.Smaller != "" {
			a.Printf("  %s\n", replayLine(f.again(r.Smaller)))
		}
	}
	a.Printf("%s: %s starting at %d, %d failed, %s events\n", s.Name, cli.Plural(int64(found.done), "seed"), f.first, len(found.failed),
		cli.GroupDigits(int64(found.events)))
	for _, text := range []string{experiment.CoverageText(found.checked), found.answers.String(), found.keys.text(), experiment.PeersText(found.peers)} {
		if text != "" {
			a.Printf("%s\n", text)
		}
	}
	if kinds := found.ineffective(); len(kinds) > 0 {
		a.Printf("These faults never took effect: %s.\n", strings.Join(kinds, ", "))
	}
	return nil
}
