package dash

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
)

// maxPast is the number of past events in a response to GET ring. web/state.js has the same number.
const maxPast = 200

// flowFor is for how long records count as on their way.
const flowFor = 10 * time.Second

// ringAnswer is GET ring.
type ringAnswer struct {
	doctor.View
	doctor.Report
	Seq    uint64           `json:"seq"`
	Edit   bool             `json:"edit"`
	Dev    bool             `json:"dev"`
	Flows  []flow           `json:"flows"`
	Events []eventlog.Event `json:"events"`
}

// flow is records that have gone from one process to another lately.
type flow struct {
	From    string `json:"from"`
	To      string `json:"to"`
	Records int64  `json:"records,string"`
	Bytes   int64  `json:"bytes,string"`
	At      int64  `json:"at"`
}

func (d *Dashboard) serveRing(w http.ResponseWriter, _ *http.Request) error {
	c := d.ring
	c.look()
	c.mu.Lock()
	events, last, _ := c.log.After(0)
	answer := ringAnswer{View: c.view(time.Now()), Seq: last, Edit: d.o.Lab != nil, Dev: d.o.Lab != nil, Flows: c.flows()}
	for _, s := range c.seen {
		events = append(events, s.past...)
	}
	c.mu.Unlock()
	answer.Report = d.o.Examine(answer.View)
	answer.Events = latest(events)
	return writeJSON(w, answer)
}

// latest returns the last events in the order of their times.
func latest(events []eventlog.Event) []eventlog.Event {
	slices.SortStableFunc(events, func(a, b eventlog.Event) int { return cmp.Compare(a.At, b.At) })
	return append([]eventlog.Event{}, events[max(0, len(events)-maxPast):]...)
}

// flows sums up what has moved lately. The caller holds mu.
func (c *collector) flows() []flow {
	flows, since := []flow{}, time.Now().Add(-flowFor).UnixMilli()
	events, _, _ := c.log.After(0)
	for _, e := range events {
		s := c.seen[e.Process]
		if e.Kind != eventlog.Moved || e.At < since || s == nil {
			continue
		}
		add := func(from, to string, records int64) {
			if records == 0 {
				return
			}
			at := slices.IndexFunc(flows, func(f flow) bool { return f.From == from && f.To == to })
			if at < 0 {
				at = len(flows)
				flows = append(flows, flow{From: from, To: to})
			}
			flows[at].Records += records
			flows[at].Bytes += e.Bytes * records / (e.Sent + e.Received)
			flows[at].At = e.At
		}
		add(s.Addr, e.Addr, e.Sent)
		add(e.Addr, s.Addr, e.Received)
	}
	return flows
}

// repairAnswer is GET repair.
type repairAnswer struct {
	Processes []repairing `json:"processes"`
	Flows     []flow      `json:"flows"`
}

type repairing struct {
	ID     string           `json:"id"`
	Addr   string           `json:"addr"`
	State  doctor.State     `json:"state"`
	Repair doctor.Repair    `json:"repair"`
	Failed []doctor.Trouble `json:"failed"` // comparisons
}

func (d *Dashboard) serveRepair(w http.ResponseWriter, _ *http.Request) error {
	d.ring.look()
	d.ring.mu.Lock()
	answer := repairAnswer{Processes: []repairing{}, Flows: d.ring.flows()}
	view := d.ring.view(time.Now())
	d.ring.mu.Unlock()
	for _, p := range view.Processes {
		r := repairing{ID: p.ID, Addr: p.Addr, State: p.State, Repair: p.Repair, Failed: []doctor.Trouble{}}
		for _, t := range p.Troubles {
			if t.Kind == string(eventlog.Compared) {
				r.Failed = append(r.Failed, t)
			}
		}
		answer.Processes = append(answer.Processes, r)
	}
	return writeJSON(w, answer)
}
