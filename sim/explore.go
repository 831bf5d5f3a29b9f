package sim

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"
)

// ExploreOptions sets the limits of the search that [Explore] performs.
type ExploreOptions struct {
	Departures int           // maximum number of delayed steps in one schedule (event order)
	MaxHold    int           // how many other steps may overtake a delayed step (see Hold.Until); default 1
	Window     time.Duration // latest virtual time at which a reordering may start; default Drill.Until
	Workers    int           // worlds to run in parallel; default GOMAXPROCS
	Progress   func(ExploreStats)
}

// ExploreStats reports the progress of [Explore].
type ExploreStats struct {
	Departures int    // current search depth: the number of delayed steps per schedule
	Schedules  int    // schedules executed
	Waiting    int    // schedules still to execute at the current depth
	States     int    // distinct states reached during the period in which steps may be delayed
	Steps      uint64 // steps executed
}

// Explored is the result of [Explore].
type Explored struct {
	ExploreStats
	Took  time.Duration
	Found *Drill // the minimized schedule that fails a check, or nil
	Err   error  // the error of that check
}

// Explore is a model checker. It takes a [Drill], which is a short script of joins, kills and leaves, and searches for
// a schedule under which a correctness check fails. A schedule is an order of the simulation's steps (events). Explore
// tries every schedule with up to a given number of delayed steps (ExploreOptions.Departures), and stops at the first
// failure. Each schedule runs from the start of the drill.
//
// Steps normally run in first-in, first-out order. To reorder them, Explore delays one step until the step's host has
// executed some other steps. Such a delay models a late message, a slow timer or a preempted task.
//
// The search is pruned in two ways. First, Explore reorders only steps of the same host. This is enough because hosts
// interact only through messages, and messages can be delayed too. Second, Explore abandons a schedule when it reaches
// an already visited state, unless the schedule has delayed fewer steps than every earlier schedule that visited the
// state. Two states count as equal if the hashes of the nodes' states match and the same steps are pending.
//
// If ctx ends, Explore returns the results so far and ctx's error.
func Explore(ctx context.Context, d *Drill, o ExploreOptions) (*Explored, error) {
	if err := d.validate(); err != nil {
		return nil, err
	}
	if o.MaxHold == 0 {
		o.MaxHold = 1
	}
	if o.Window != 0 {
		other := *d
		other.Until = o.Window
		d = &other
	}
	if o.Workers == 0 {
		o.Workers = runtime.GOMAXPROCS(0)
	}
	began := time.Now()
	x := &explorer{drill: d, o: o, seen: make(map[state]struct{}), workers: make([]worker, o.Workers)}
	defer func() {
		for i := range x.workers {
			x.workers[i].spare.end()
		}
	}()
	level := [][]Hold{d.Holds}
	var err error
	for x.out.Departures = 0; len(level) > 0 && x.out.Found == nil && err == nil; x.out.Departures++ {
		level, err = x.level(ctx, level)
	}
	x.out.Departures--
	if x.out.Found != nil {
		x.out.Found, x.out.Err = minimize(x.out.Found, x.out.Err)
	}
	x.out.States, x.out.Took = len(x.seen), time.Since(began)
	return &x.out, err
}

type explorer struct {
	drill   *Drill
	o       ExploreOptions
	seen    map[state]struct{}
	workers []worker
	out     Explored
}

// batch is how many schedules are executed before what they have reached is put together: the same, and in the same
// order, whatever the number of workers.
const batch = 64

// level executes schedules with the same number of departures and returns those with one more.
func (x *explorer) level(ctx context.Context, schedules [][]Hold) (next [][]Hold, err error) {
	for len(schedules) > 0 {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		n := min(batch, len(schedules))
		runs := x.execute(schedules[:n])
		schedules = schedules[n:]
		for _, r := range runs {
			x.out.Schedules++
			x.out.Steps += r.steps
			if r.err != nil {
				x.out.Found, x.out.Err = r.drill, r.err
				return nil, nil
			}
			next = x.branch(next, r)
		}
		if x.o.Progress != nil {
			x.out.States, x.out.Waiting = len(x.seen), len(schedules)
			x.o.Progress(x.out.ExploreStats)
		}
	}
	return next, nil
}

// branch adds the schedules that depart once more from one that was executed, at the states that nobody has been at
// before.
func (x *explorer) branch(next [][]Hold, r *execution) [][]Hold {
	for _, at := range r.reached {
		if _, ok := x.seen[at.state]; ok {
			continue
		}
		x.seen[at.state] = struct{}{}
		if len(r.drill.Holds)-len(x.drill.Holds) == x.o.Departures {
			continue
		}
		for _, until := range at.holds {
			next = append(next, append(slices.Clip(r.drill.Holds), Hold{at.step, until}))
		}
	}
	return next
}

// execute executes schedules side by side.
func (x *explorer) execute(schedules [][]Hold) []*execution {
	runs := make([]*execution, len(schedules))
	next, workers := make(chan int, len(schedules)), sync.WaitGroup{}
	for i := range schedules {
		next <- i
	}
	close(next)
	for i := range min(x.o.Workers, len(schedules)) {
		w := &x.workers[i]
		workers.Go(func() {
			for i := range next {
				d := *x.drill
				d.Holds = schedules[i]
				runs[i] = &execution{drill: &d, o: x.o, seen: x.seen}
				runs[i].run(w)
			}
		})
	}
	workers.Wait()
	return runs
}

// Run executes the drill once, delaying the steps listed in d.Holds. If a check fails, Run returns the check's error.
// Run also returns any error from [World.Close].
func (d *Drill) Run() error {
	var w worker
	defer w.spare.end()
	e := &execution{drill: d}
	e.run(&w)
	return e.err
}

// minimize takes departures and actions away, and makes waits shorter, as long as the same check fails.
func minimize(d *Drill, found error) (*Drill, error) {
	check := checkOf(found)
	try := func(smaller Drill) bool {
		if smaller.validate() != nil {
			return false
		}
		err := smaller.Run()
		if err == nil || checkOf(err) != check {
			return false
		}
		d, found = &smaller, err
		return true
	}
	for again := true; again; {
		again = false
		for i := range d.Holds {
			smaller := *d
			smaller.Holds = slices.Delete(slices.Clone(d.Holds), i, i+1)
			if again = try(smaller); again {
				break
			}
			if d.Holds[i].Until > 1 {
				smaller.Holds = slices.Clone(d.Holds)
				smaller.Holds[i].Until--
				if again = try(smaller); again {
					break
				}
			}
		}
		for i := 0; i < len(d.Actions) && !again; i++ {
			smaller := *d
			smaller.Actions = slices.Delete(slices.Clone(d.Actions), i, i+1)
			again = try(smaller)
		}
	}
	return d, found
}

// checkOf returns the name of the check that an error is of.
func checkOf(err error) string {
	var v *Violation
	if errors.As(err, &v) {
		return v.Check
	}
	return fmt.Sprintf("%T", err)
}
