package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/raced"
	"github.com/chordkv/chord/sim/experiment"
)

// TestProgressOnATerminalAndElsewhere: a bar for people, lines for logs, nothing for who asks for that.
func TestProgressOnATerminalAndElsewhere(t *testing.T) {
	for _, tc := range []struct {
		tty        bool
		flags      cli.Flags
		bar, lines bool
	}{
		{true, cli.Flags{}, true, false},
		{false, cli.Flags{}, false, true},
		{true, cli.Flags{Quiet: true}, false, false},
		{true, cli.Flags{NoProgress: true}, false, false},
		{false, cli.Flags{Quiet: true}, false, false},
		{false, cli.Flags{NoProgress: true}, false, false},
	} {
		raced.Bubble(t, func(t *testing.T) {
			var b bytes.Buffer
			a := &app{Console: cli.Console{Flags: tc.flags, Stderr: &b, StderrTTY: tc.tty, Width: func() int { return 80 }}}
			p := a.startProgress("first", "events", func() cli.Gauge { return cli.Gauge{Done: 0.5, Count: 7} })
			time.Sleep(time.Minute)
			p.Stop()
			if bar, lines := strings.Contains(b.String(), "\r"), strings.Contains(b.String(), "\n"); bar != tc.bar || lines != tc.lines {
				t.Errorf("terminal %v, %+v: bar %v, lines %v, want %v, %v", tc.tty, tc.flags, bar, lines, tc.bar, tc.lines)
			}
		})
	}
}

func TestGaugeOfPoints(t *testing.T) {
	p := &experiment.Progress{}
	p.Expect(4)
	p.Begin("a", time.Minute).End()
	p.Begin("b", time.Minute).At(15*time.Second, 99)
	got := gaugeOf(p)
	if want := "point 2 of 4 at 15s of 1m0s"; got.Where != want || got.Done != 0.3125 || got.Count != 99 {
		t.Errorf("got %+v, want %s", got, want)
	}
}
