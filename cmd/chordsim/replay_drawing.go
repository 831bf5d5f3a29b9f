package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/proof"
)

const (
	drawingWidth = 80
	mostEvents   = 8  // of the ring that a drawing shows, the last ones
	widestAddr   = 24 // with which the column of addresses is wide enough
)

// drawing shows why two notes about a key cannot both be right. Time goes down, and what was written, named by letters,
// goes from left to right: so a step to the left is one back to an older value.
type drawing struct {
	history  *proof.History
	wrong    *proof.Wrong
	notes    []proof.Note    // that it shows
	versions []proof.Version // that these name
	style    cli.Style
}

// line is what a process did or noticed.
type line struct {
	at        time.Duration // since 1970
	version   proof.Version
	mark      string // by which the last sentence names it
	who, what string
}

// draw returns a text for people who have never heard of the checker: which promise is broken, what happened, and why
// it cannot be right.
func draw(h *proof.History, wrong *proof.Wrong, style cli.Style) string {
	notes := wrong.Evidence(h.Notes)
	d := &drawing{history: h, wrong: wrong, notes: notes, versions: proof.Versions(notes), style: style}
	lines, earlier := d.lines()
	about := fmt.Sprintf("History of the key with hash %s, starting at %s. Each letter is a version of the key; A is the oldest.",
		cut(readable(h.Key), 20), time.Unix(0, int64(notes[0].At)).UTC().Format("2006-01-02 15:04:05.000 MST"))
	if others := len(h.Notes) - len(notes); others > 0 {
		about += fmt.Sprintf(" Not shown: %s.", cli.Plural(int64(others), "other record"))
	}
	if earlier > 0 {
		about += fmt.Sprintf(" Not shown: %s.", cli.Plural(int64(earlier), "earlier event"))
	}
	if !slices.IsSortedFunc(lines, func(a, b line) int { return cmp.Compare(a.at, b.at) }) {
		about += " The servers' clocks differ, so the lines are in causal order, not in timestamp order."
	}
	widest := 0
	for _, l := range lines {
		widest = max(widest, utf8.RuneCountInString(l.who))
	}
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\n%s\n\n", style.Bold("Violated guarantee: "+guarantees[wrong.Rule]+"."), wrap(about, drawingWidth))
	for _, l := range lines {
		fmt.Fprintf(&b, "%s\n", d.show(l, min(widest, widestAddr)))
	}
	fmt.Fprintf(&b, "\n%s", wrap(d.why(), drawingWidth))
	return b.String()
}

// lines returns the notes, with the last of what happened in the ring between them, and how much there was before.
func (d *drawing) lines() (lines []line, earlier int) {
	events := slices.Clone(d.history.Happened)
	slices.SortStableFunc(events, func(a, b proof.Event) int { return a.At.Compare(b.At) })
	events = slices.DeleteFunc(events, func(e proof.Event) bool {
		at := sinceEpoch(e)
		return at < d.notes[0].At || !slices.ContainsFunc(d.notes, func(n proof.Note) bool { return n.At > at })
	})
	earlier = max(0, len(events)-mostEvents)
	events = events[earlier:]
	for _, n := range d.notes {
		for len(events) > 0 && sinceEpoch(events[0]) < n.At {
			e := events[0]
			lines = append(lines, line{at: sinceEpoch(e), who: readable(e.Addr), what: "reports: " + readable(e.What)})
			events = events[1:]
		}
		l := line{at: n.At, version: n.Version, who: d.addr(n.Process), what: d.what(n)}
		switch n {
		case d.wrong.A:
			l.mark = "(1)"
		case d.wrong.B:
			l.mark = "(2)"
		}
		lines = append(lines, l)
	}
	return lines, earlier
}

func sinceEpoch(e proof.Event) time.Duration { return time.Duration(e.At.UnixNano()) }

// show returns a line as text, broken where it is too long. addrs is the width of the column of addresses.
func (d *drawing) show(l line, addrs int) string {
	letter := ""
	if column := slices.Index(d.versions, l.version); column >= 0 {
		letter = strings.Repeat("  ", column) + d.name(l.version)
	}
	head := fmt.Sprintf(" %8.3f s  %-*s  ", (l.at - d.notes[0].At).Seconds(), 2*len(d.versions), letter)
	indent := len("(1)") + len(head)
	width := max(drawingWidth-indent, 20) // damaged times can be very long
	who := fmt.Sprintf("%-*s", addrs, cut(l.who, width))
	text := wrap(strings.Repeat("_", utf8.RuneCountInString(who))+" "+l.what, width) // for who, whose blanks have to stay
	text = strings.ReplaceAll(who+strings.TrimLeft(text, "_"), "\n", "\n"+strings.Repeat(" ", indent))
	return d.style.Red(l.mark) + strings.Repeat(" ", len("(1)")-len(l.mark)) + head + text
}

// addr returns the address of a process.
func (d *drawing) addr(process uint64) string {
	for _, p := range d.history.Processes {
		if p.Number == process {
			return readable(p.Addr)
		}
	}
	return fmt.Sprintf("server %x", process)
}

// readable returns a text from a file without what would steer a terminal.
func readable(s string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return unicode.ReplacementChar
		}
		return r
	}, s)
}

// cut returns the beginning of a text that is too wide.
func cut(s string, width int) string {
	if r := []rune(s); len(r) > width {
		return string(r[:width-3]) + "..."
	}
	return s
}
