package main

import (
	"errors"
	"fmt"
	"strings"
	"time"
)

// result is what one trial has measured.
type result struct {
	outages []outage // in the order of drivers
	writes  loss     // go-redis's acknowledged writes that the system no longer has
	jobs    []loss   // for each driver, the acknowledged jobs that had not run when the trial ended
}

// outage is an application's longest time without progress.
type outage struct {
	length  time.Duration
	ongoing bool   // it had not ended when the trial ended
	exited  bool   // the worker or the sender has exited
	logTail string // kept here because the logs are usually deleted with the trial
}

// longestOutage returns the longest interval between from and to that contains none of the given ascending times.
func longestOutage(progress []time.Time, from, to time.Time) outage {
	var longest time.Duration
	last := from
	for _, at := range progress {
		if at.After(from) && !at.After(to) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	return outage{length: max(longest, to.Sub(last)), ongoing: to.Sub(last) > longest}
}

func (o outage) String() string {
	switch {
	case o.exited:
		return "exits"
	case o.ongoing && o.length > time.Second:
		return fmt.Sprintf(">%d", int(o.length.Seconds()))
	}
	return fmt.Sprintf("%.1f", o.length.Seconds())
}

type loss struct{ lost, of int }

func countLoss(acknowledged []string, found map[string]bool) loss {
	l := loss{of: len(acknowledged)}
	for _, task := range acknowledged {
		if !found[task] {
			l.lost++
		}
	}
	return l
}

func setOf(tasks []string) map[string]bool {
	set := map[string]bool{}
	for _, task := range tasks {
		set[task] = true
	}
	return set
}

func (l loss) String() string { return fmt.Sprintf("%d of %d", l.lost, l.of) }

// jobsInFlight is how many jobs of one queue may fail to run. A worker does not receive a job if its connection breaks
// after the server has removed the job from the queue. At this load, that can happen to one job when the fault begins,
// and to one when it ends.
const jobsInFlight = 2

// judge returns the ways in which the result is unacceptable.
func (r result) judge(limit time.Duration) error {
	var problems []error
	for i, o := range r.outages {
		name := drivers[i].title
		switch {
		case o.exited:
			problems = append(problems, fmt.Errorf("%s has exited, and its log ends with:\n%s", name, o.logTail))
		case o.length > limit:
			problems = append(problems, fmt.Errorf("%s made no progress for %v s, want at most %v", name, o, limit))
		case r.jobs[i].lost > jobsInFlight:
			problems = append(problems, fmt.Errorf("%s did not run %v acknowledged jobs", name, r.jobs[i]))
		}
	}
	if r.writes.lost > 0 {
		problems = append(problems, fmt.Errorf("%v acknowledged writes are lost", r.writes))
	}
	return errors.Join(problems...)
}

// heading and row format the results as a Markdown table.
func heading() string {
	cells := []string{"Fault", "System"}
	for _, d := range drivers {
		cells = append(cells, d.title)
	}
	cells = append(cells, "Writes lost", "Jobs not run")
	return "| " + strings.Join(cells, " | ") + " |\n|---|---|" + strings.Repeat("--:|", len(cells)-2)
}

func (r result) row(f fault, s system) string {
	cells := []string{f.name, s.title}
	var jobs []string
	for i, o := range r.outages {
		cells = append(cells, o.String())
		if drivers[i].queue {
			jobs = append(jobs, fmt.Sprint(r.jobs[i].lost))
		}
	}
	return "| " + strings.Join(append(cells, r.writes.String(), strings.Join(jobs, " / ")), " | ") + " |"
}
