package sim

import (
	"fmt"
	"slices"
	"time"
)

// Notes returns warnings about parts of the scenario that would still be in progress when the run ends. An example is a
// fault that lasts beyond Scenario.Duration. If a part would not even start before the run ends, Validate reports an
// error instead.
func (s Scenario) Notes() []string {
	var v validator
	end := func(path string, at time.Duration) {
		if at > s.Duration {
			v.bad(path, "this entry lasts until %v, but the run ends at %v", at, s.Duration)
		}
	}
	if last := time.Duration(s.Nodes-1) * s.JoinInterval; s.Start == StartJoin && last >= s.Duration {
		v.bad("join-interval", "%d of %d servers would join after the run ends at %v", s.Nodes-1-int((s.Duration-1)/s.JoinInterval), s.Nodes, s.Duration)
	}
	for i, c := range s.Churn {
		path := fmt.Sprintf("churn[%d]", i)
		end(path+".until", c.Until)
		switch {
		case c.Until != 0: // what comes later is not meant to be
		case c.Kind == ChurnFlashCrowd:
			end(path+".within", c.From+c.Within)
		case c.Kind == ChurnTrace:
			t, err := ReadTrace(c.File)
			if err != nil {
				continue // Run says so
			}
			// A join exactly at the end is how an exported trace says that a server is not gone for good.
			cut := func(e TraceEvent) bool { return e.Kind != TraceJoin || c.From+e.At > s.Duration }
			if late := t.after(s.Duration - c.From); slices.ContainsFunc(late, cut) {
				v.bad(path+".file", "%s:%d: %d of %d events come after the run ends at %v", t.File, late[0].Line, len(late), len(t.Events), s.Duration)
			}
		}
	}
	for i, w := range s.Workload {
		end(fmt.Sprintf("workload[%d].until", i), w.Until)
	}
	for i, f := range s.Faults {
		path := fmt.Sprintf("faults[%d]", i)
		end(path+".until", f.Until)
		end(path+".for", f.At+f.For)
	}
	notes := make([]string, len(v.problems))
	for i, p := range v.problems {
		notes[i] = p.Path + ": " + p.Message
	}
	return notes
}

// after returns the events that do not come before a time.
func (t *Trace) after(end time.Duration) []TraceEvent {
	for i, e := range t.Events {
		if e.At >= end {
			return t.Events[i:]
		}
	}
	return nil
}

// checkEnd reports a trace of which nothing happens in the run, such as one whose times count from 1970.
func (t *Trace) checkEnd(from, end time.Duration) error {
	if len(t.after(end-from)) < len(t.Events) {
		return nil
	}
	first := t.Events[0]
	return fmt.Errorf("trace: %s:%d: the first event is at %.0f s, but churn ends at %.0f s; times must be relative to the start of the run", t.File,
		first.Line, (from + first.At).Seconds(), end.Seconds())
}
