package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// Gauge is where a long command stands.
type Gauge struct {
	Done   float64 // 0 to 1; negative if the end is unknown
	Where  string  // a place for people, before the figures: the virtual time, the point, the seed; may be empty
	Count  int64   // of units so far
	Suffix string  // a remark behind the figures, such as failures; may be empty
}

// Progress shows how far a command is, at what rate it goes on, and how long it may still take, until it is stopped. It
// asks for the state, so that the work itself does nothing for it.
type Progress struct {
	w     io.Writer
	label string
	unit  string // of Count, plural
	read  func() Gauge
	start time.Time
	first int64 // Count at the start, which a resumed command does not begin at 0 with

	since, next moment // where it stood a while ago, and where it will have stood: what is left is told by the pace since

	quitOnce sync.Once
	quit     chan struct{}
	done     chan struct{}
}

// moment is where a command stood at a time.
type moment struct {
	after time.Duration // the start
	done  float64       // negative if the end was unknown
}

// paceOver is how far back, once or twice, the pace is taken from. What was done before a command was resumed, and is
// passed in no time, counts no longer than that.
const paceOver = 15 * time.Second

// How often the bar is drawn anew, quick enough for the eye, and how often a line is written: few in the log of a long
// run, none of a short one.
const (
	redrawEvery = 100 * time.Millisecond
	reportEvery = 15 * time.Second
)

// StartBar draws a bar on a terminal of so many columns, which Stop removes. With a nil writer it draws nothing.
func StartBar(w io.Writer, width func() int, label, unit string, read func() Gauge) *Progress {
	p := newProgress(w, label, unit, read)
	draw := func() { fmt.Fprint(w, "\r"+p.bar(time.Since(p.start), p.read(), width())+"\x1b[K") }
	return p.every(redrawEvery, draw, func() { fmt.Fprint(w, "\r\x1b[K") })
}

// StartLines writes a line now and then, for logs. With a nil writer it writes nothing.
func StartLines(w io.Writer, label, unit string, read func() Gauge) *Progress {
	p := newProgress(w, label, unit, read)
	return p.every(reportEvery, func() { fmt.Fprintln(w, p.line(time.Since(p.start), p.read())) }, func() {})
}

func newProgress(w io.Writer, label, unit string, read func() Gauge) *Progress {
	begin := read()
	from := moment{done: begin.Done}
	return &Progress{
		w: w, label: label, unit: unit, read: read, start: time.Now(), first: begin.Count, since: from, next: from,
		quit: make(chan struct{}), done: make(chan struct{}),
	}
}

// every shows p at intervals until Stop is called, and cleans up then.
func (p *Progress) every(interval time.Duration, show, cleanUp func()) *Progress {
	if p.w == nil {
		close(p.done)
		return p
	}
	go func() {
		defer close(p.done)
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				if s, ok := p.w.(interface{ Behind() bool }); !ok || !s.Behind() { // else what would be shown is old when it can be
					show()
				}
			case <-p.quit:
				cleanUp()
				return
			}
		}
	}()
	return p
}

// Stop ends the showing. It may be called more than once.
func (p *Progress) Stop() {
	p.quitOnce.Do(func() { close(p.quit) })
	<-p.done
}

// bar is the state as a bar, at most width columns.
func (p *Progress) bar(elapsed time.Duration, g Gauge, width int) string {
	head, tail := p.label+" ", " "+p.figures(elapsed, g)
	if g.Done >= 0 {
		tail = fmt.Sprintf(" %3.0f%%%s", 100*min(g.Done, 1), tail)
	}
	if space := width - 1 - len([]rune(head)) - len([]rune(tail)) - 2; g.Done >= 0 && space >= 10 {
		space = min(space, 40)
		full := int(min(g.Done, 1) * float64(space))
		head += "[" + strings.Repeat("=", full) + strings.Repeat(" ", space-full) + "]"
	}
	text := []rune(head + tail)
	return string(text[:min(len(text), max(width-1, 0))])
}

// line is the state as a line of a log.
func (p *Progress) line(elapsed time.Duration, g Gauge) string {
	if g.Done < 0 {
		return p.label + ": " + p.figures(elapsed, g)
	}
	return fmt.Sprintf("%s: %.0f%%, %s", p.label, 100*min(g.Done, 1), p.figures(elapsed, g))
}

// figures are where the command is, how much it has done and how fast, and the rest of the time by what this run has
// done.
func (p *Progress) figures(elapsed time.Duration, g Gauge) string {
	var parts []string
	if g.Where != "" {
		parts = append(parts, g.Where)
	}
	rate := 0.0
	if elapsed > 0 {
		rate = float64(g.Count-p.first) / elapsed.Seconds()
	}
	parts = append(parts, fmt.Sprintf("%s %s, %s/s", GroupDigits(g.Count), p.unit, GroupDigits(int64(rate))))
	if left, ok := p.left(moment{elapsed, g.Done}); ok {
		parts = append(parts, left.Round(time.Second).String()+" left")
	}
	return strings.Join(parts, ", ") + g.Suffix
}

// left returns how long the rest will take at the present pace, if that can be told.
func (p *Progress) left(now moment) (d time.Duration, ok bool) {
	if now.done < 0 {
		return 0, false
	}
	if p.since.done < 0 || now.done < p.since.done { // the end was unknown, or the work has begun anew
		p.since, p.next = now, now
	}
	if now.after-p.next.after >= paceOver {
		p.since, p.next = p.next, now
	}
	took, moved := now.after-p.since.after, now.done-p.since.done
	if took < time.Second || moved <= 0 {
		return 0, false
	}
	return time.Duration(float64(took) * max(0, 1-now.done) / moved), true
}
