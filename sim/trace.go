package sim

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/input/typed"
)

// TraceEvent is one row of a trace: a server joins, leaves or crashes.
type TraceEvent struct {
	At   time.Duration
	Node string // the number of one of the initial servers, or any other name
	Kind string // join, leave or crash; as the first event of a server that starts down, also absent
	Line int    // line number in the file
	Name string // only for Observer.Member: what the scenario's trace calls the server; empty if no trace names it

	Replaces string // for the join of a new server: an earlier Node whose class, group and site it inherits; may be empty
	Class    string // only for Observer.Member
	Group    int    // only for Observer.Member
}

// The kinds of TraceEvent. A server that rejoins keeps its identity and disk.
const (
	TraceJoin  = "join"
	TraceLeave = "leave"
	TraceCrash = "crash"

	traceAbsent = "absent"
)

// Trace is a recorded sequence of joins, leaves and crashes, sorted by time.
type Trace struct {
	File   string
	Events []TraceEvent
}

// ReadTrace reads a file of "time,node,event" rows. A time is either a number of seconds since the start or a duration
// such as 1m30s. Rows are sorted by time, and those with equal times keep their order. Cells are separated by commas,
// semicolons, tabs or white space. Blank lines and lines that start with # are skipped. The file may have additional
// columns if a header row names the time, node and event columns. Of those, only "replaces" is read. Errors include the file name and line.
func ReadTrace(name string) (*Trace, error) {
	table, err := readTable(name)
	if err != nil {
		return nil, fmt.Errorf("trace: %w", err)
	}
	width := 3
	if table.pick("time", "node", "event", "replaces") {
		width++
	} else {
		table.pick("time", "node", "event")
	}
	t := &Trace{File: name}
	times := table.numbersOf(0, 1)
	for _, row := range table.rows {
		e, err := table.event(row, width, times)
		if err != nil {
			return nil, fmt.Errorf("trace: %w", table.errorf(row, "%w", err))
		}
		t.Events = append(t.Events, e)
	}
	if len(t.Events) == 0 {
		return nil, fmt.Errorf("trace: %s contains no events", name)
	}
	slices.SortStableFunc(t.Events, func(a, b TraceEvent) int { return cmp.Compare(a.At, b.At) })
	seen := map[string]bool{}
	for _, e := range t.Events {
		if e.Kind == traceAbsent && seen[e.Node] {
			return nil, fmt.Errorf("trace: %s:%d: only the first event of node %s can be %s", name, e.Line, e.Node, traceAbsent)
		}
		if e.Replaces != "" && !seen[e.Replaces] {
			return nil, fmt.Errorf("trace: %s:%d: node %s replaces %s, which no earlier event names", name, e.Line, e.Node, e.Replaces)
		}
		seen[e.Node] = true
	}
	return t, nil
}

func (t *table) event(row tableRow, width int, times numbers) (TraceEvent, error) {
	if len(row.cells) != width {
		return TraceEvent{}, fmt.Errorf("the row has %d fields, but must have 3 (time, node and event), separated by %s", len(row.cells), t.separatedBy())
	}
	at, node := row.cells[0], nodeName(row.cells[1])
	e := TraceEvent{Node: node, Kind: strings.ToLower(row.cells[2]), Line: row.line}
	if width > 3 {
		e.Replaces = nodeName(row.cells[3])
	}
	var err error
	if e.At, err = times.time(at); err != nil {
		return TraceEvent{}, fmt.Errorf("invalid time: %w", err)
	}
	if node == "" {
		return TraceEvent{}, fmt.Errorf("the row does not name a node")
	}
	if e.Kind != TraceJoin && e.Kind != TraceLeave && e.Kind != TraceCrash && e.Kind != traceAbsent {
		return TraceEvent{}, fmt.Errorf("the event must be %s, %s or %s, but is %q", TraceJoin, TraceLeave, TraceCrash, row.cells[2])
	}
	return e, nil
}

// wholeFloat matches a whole number that a tool has written as a float, as pandas does in a column with gaps.
var wholeFloat = regexp.MustCompile(`^\d+\.0+$`)

func nodeName(cell string) string {
	if whole, _, found := strings.Cut(cell, "."); found && wholeFloat.MatchString(cell) {
		return whole
	}
	return cell
}

// time reads seconds, or a duration with its unit.
func (n numbers) time(cell string) (time.Duration, error) {
	if d, err := typed.Duration(cell); err == nil && d >= 0 && d <= maxDuration {
		return d, nil
	}
	seconds, err := n.parse(cell)
	switch {
	case err != nil && looksNumeric(cell):
		return 0, err
	case err != nil:
		return 0, fmt.Errorf("%q is neither a number of seconds nor a duration such as 1m30s", cell)
	case !(seconds >= 0 && seconds <= maxDuration.Seconds()): // NaN too
		return 0, fmt.Errorf("%s is not between 0 and %v seconds", cell, maxDuration.Seconds())
	}
	return time.Duration(math.Round(seconds * float64(time.Second))), nil // the product may be just below a whole number
}
