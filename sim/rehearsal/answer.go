package rehearsal

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/chordkv/chord/sim/experiment"
)

// Basis says where a figure comes from. See the package documentation.
type Basis string

// The bases of figures.
const (
	Measured   Basis = "measured"
	Calculated Basis = "calculated"
	Simulated  Basis = "simulated"
)

// Span is a prediction and the range in which the real value is expected. Any of the three is NaN if it is unknown.
type Span struct{ Low, Expected, High float64 }

func exactly(x float64) Span { return Span{x, x, x} }

var unknown = math.NaN()

// Figure is one number of an Answer.
type Figure struct {
	Name  string // lower-case words with underscores, which end in the unit if there is one
	Basis Basis
	Span
}

// Holding is how many records one server stores before and after an event.
type Holding struct {
	Addr, Zone string
	Now        float64
	After      Span
}

// Answer is the result of a rehearsal or a plan.
type Answer struct {
	Paragraphs []string
	Figures    []Figure
	Holdings   []Holding // empty if the event moves no records
	Assumed    []string  // sentences about inputs that are not known to be true
	Unknown    []string  // phrases that name what cannot be predicted
}

// say starts a paragraph.
func (a *Answer) say(format string, args ...any) {
	a.Paragraphs = append(a.Paragraphs, fmt.Sprintf(format, args...))
}

// also adds a sentence to the last paragraph.
func (a *Answer) also(format string, args ...any) {
	a.Paragraphs[len(a.Paragraphs)-1] += " " + fmt.Sprintf(format, args...)
}

func (a *Answer) figure(name string, basis Basis, s Span) {
	a.Figures = append(a.Figures, Figure{name, basis, s})
}

func (a *Answer) cannotKnow(phrases ...string) { a.Unknown = append(a.Unknown, phrases...) }

// ServersTable is the name of the report's table of Holdings.
const ServersTable = "servers"

// Report returns the answer as a report with the table "figures" and, if there are holdings, ServersTable.
func (a *Answer) Report() *experiment.Report {
	r := &experiment.Report{Headline: strings.Join(a.Paragraphs, "\n")}
	if len(a.Holdings) > 0 {
		a.addHoldings(r)
	}
	t := r.AddTable("figures", "All figures",
		experiment.Column{Name: "figure", Doc: "the name of the figure, which ends in its unit; a share is a fraction of all keys"},
		experiment.Column{Name: "expected", Digits: -3, Doc: "the prediction; empty if unknown"},
		experiment.Column{Name: "low", Digits: -3, Doc: "the lower end of the range; empty if unknown"},
		experiment.Column{Name: "high", Digits: -3, Doc: "the upper end of the range; empty if unknown"},
		experiment.Column{Name: "basis", Doc: "measured, calculated or simulated"})
	for _, f := range a.Figures {
		t.Add(f.Name, f.Expected, f.Low, f.High, string(f.Basis))
	}
	for _, text := range a.Assumed {
		r.AddNote("Assumed: " + text)
	}
	if len(a.Unknown) > 0 {
		r.AddNote("Not known: " + strings.Join(a.Unknown, "; ") + ".")
	}
	return r
}

func (a *Answer) addHoldings(r *experiment.Report) {
	t := r.AddTable(ServersTable, "Records on each server",
		experiment.Column{Name: "server", Doc: "the server's address"},
		experiment.Column{Name: "zone", Doc: "the server's zone"},
		experiment.Column{Name: "now", Of: experiment.Theory, Doc: "records before the event"},
		experiment.Column{Name: "after", Of: experiment.Theory, Doc: "records when the ring has finished copying"},
		experiment.Column{Name: "low", Of: experiment.Theory, Doc: "the lower end of the range for after"},
		experiment.Column{Name: "high", Of: experiment.Theory, Doc: "the upper end of the range for after"})
	f := r.AddFigure("records", "Records on each server",
		experiment.Axis{Label: "server", Ticks: serverTicks(a.Holdings)}, experiment.Axis{Label: "records", FromZero: true})
	now, after := f.AddLine("now", experiment.Ours, experiment.Dots), f.AddLine("after", experiment.Ours, experiment.Dots)
	for i, h := range a.Holdings {
		s := Span{math.Round(h.After.Low), math.Round(h.After.Expected), math.Round(h.After.High)}
		t.Add(h.Addr, h.Zone, math.Round(h.Now), s.Expected, s.Low, s.High)
		now.Add(float64(i+1), math.Round(h.Now))
		after.Points = append(after.Points, experiment.XY{X: float64(i + 1), Y: s.Expected, Low: s.Low, High: s.High})
	}
}

// serverTicks labels the axis of servers. If there are many servers, it labels only every few of them.
func serverTicks(holdings []Holding) (ticks []experiment.Tick) {
	names := shortNames(holdings)
	longest := len(slices.MaxFunc(names, func(a, b string) int { return len(a) - len(b) }))
	const characters = 80 // that fit on the axis
	room := max(1, characters/(longest+1))
	for i := 0; i < len(names); i += (len(names) + room - 1) / room {
		ticks = append(ticks, experiment.Tick{At: float64(i + 1), Label: names[i]})
	}
	return ticks
}

// shortNames returns the servers' addresses reduced to the host or the port, if that is enough to tell them apart.
func shortNames(holdings []Holding) []string {
	var addrs, hosts, ports []string
	for _, h := range holdings {
		host, port := h.Addr, "" // a server that has yet to join has no port
		if i := strings.LastIndexByte(h.Addr, ':'); i >= 0 {
			host, port = h.Addr[:i], h.Addr[i:]
		}
		addrs, hosts, ports = append(addrs, h.Addr), append(hosts, host), append(ports, cmp.Or(port, host))
	}
	distinct := func(names []string) bool {
		return len(slices.Compact(slices.Sorted(slices.Values(names)))) == len(names)
	}
	switch {
	case distinct(hosts):
		return hosts
	case distinct(ports):
		return ports
	}
	return addrs
}
