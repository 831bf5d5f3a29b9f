package main

import (
	"fmt"
	"strings"
)

// A row is one measurement with its limits.
type row struct {
	title       string
	unit        string
	value       float64
	floor, goal limit
	note        string
}

// A limit is a bound on a measurement. Every value meets the zero limit.
type limit struct {
	relation string
	bound    float64
}

func atMost(bound float64) limit  { return limit{"<=", bound} }
func atLeast(bound float64) limit { return limit{">=", bound} }

func (l limit) metBy(value float64) bool {
	return l == limit{} || l.relation == "<=" && value <= l.bound || l.relation == ">=" && value >= l.bound
}

func (l limit) String() string {
	if l == (limit{}) {
		return "-"
	}
	return fmt.Sprint(l.relation, " ", l.bound)
}

func (r row) verdict() string {
	switch {
	case r.floor == limit{} && r.goal == limit{}:
		return "-"
	case !r.floor.metBy(r.value):
		return "FAILED"
	case !r.goal.metBy(r.value):
		return "misses goal"
	}
	return "ok"
}

const rowFormat = "%-42s %9s  %-8v %-7v %-12s %v"

func heading() string {
	return fmt.Sprintf(rowFormat, "Measurement", "Result", "Floor", "Goal", "Verdict", "Details")
}

func (r row) result() string {
	if r.unit == "" {
		return fmt.Sprint(r.value)
	}
	return fmt.Sprintf("%.2f %s", r.value, r.unit)
}

func (r row) String() string {
	return strings.TrimRight(fmt.Sprintf(rowFormat, r.title, r.result(), r.floor, r.goal, r.verdict(), r.note), " ")
}
