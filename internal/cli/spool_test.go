package cli

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
)

// stream takes what is written to it, only while it is open, and so many bytes before it refuses.
type stream struct {
	bytes.Buffer
	open     chan struct{}
	capacity int
}

func newStream() *stream { return &stream{open: make(chan struct{}), capacity: 1 << 30} }

func (s *stream) Write(p []byte) (int, error) {
	<-s.open
	n := min(s.capacity, len(p))
	s.capacity -= n
	s.Buffer.Write(p[:n])
	if n < len(p) {
		return n, errors.New("no space left")
	}
	return n, nil
}

// TestStalledStream: nobody waits for it, and when it goes on there is everything in order, with a notice in
// place of what was dropped.
func TestStalledStream(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w, dropped := newStream(), 0
		s := NewSpool(w)
		s.Dropped = func() { dropped++ }
		line := strings.Repeat("x", 1<<10-1) + "\n"
		begun := time.Now()
		for range spoolBytes/len(line) + 7 {
			fmt.Fprint(s, line)
		}
		fmt.Fprint(s, "short, and late\n") // there is room for it, but it belongs behind the notice
		if took := time.Since(begun); took > 0 {
			t.Errorf("writing took %v", took)
		}
		s.Flush()
		if took := time.Since(begun); took != flushTime {
			t.Errorf("Flush took %v, want %v", took, flushTime)
		}
		close(w.open)
		s.Flush()
		fmt.Fprint(s, "again\n")
		s.Flush()
		want := strings.Repeat(line, spoolBytes/len(line)) + "(8 lines dropped because the output was blocked)\nagain\n"
		if got := w.String(); got != want {
			t.Errorf("got %d bytes that end in %q, want %d", len(got), got[len(got)-80:], len(want))
		}
		if dropped != 8 || s.Behind() {
			t.Errorf("%d lines counted as dropped, want 8; behind: %v", dropped, s.Behind())
		}
	})
}

// TestStreamThatRefuses: what a full disk has not taken follows when it has room, from the byte on where it stopped.
func TestStreamThatRefuses(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newStream()
		close(w.open)
		w.capacity = 8
		s := NewSpool(w)
		fmt.Fprint(s, "first\n")
		fmt.Fprint(s, "second\n")
		s.Flush()
		if got := w.String(); got != "first\nse" || !s.Behind() {
			t.Errorf("got %q, behind: %v", got, s.Behind())
		}
		w.capacity = 100
		fmt.Fprint(s, "third\n")
		s.Flush()
		if got := w.String(); got != "first\nsecond\nthird\n" {
			t.Errorf("got %q", got)
		}
	})
}

// TestWaitForLine: a command's notes are written when Write returns, unless nobody takes them: that is waited for once.
func TestWaitForLine(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newStream()
		s := NewSpool(w)
		s.Wait = time.Second
		begun := time.Now()
		for range 3 {
			fmt.Fprint(s, "note\n")
		}
		if took := time.Since(begun); took != s.Wait {
			t.Errorf("three notes that nobody reads took %v, want %v", took, s.Wait)
		}
		close(w.open)
		s.Flush()
		fmt.Fprint(s, "last\n")
		if got := w.String(); got != "note\nnote\nnote\nlast\n" {
			t.Errorf("got %q", got)
		}
	})
}

func TestReaderThatHasGone(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		r, w, err := os.Pipe()
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		r.Close()
		var gone atomic.Bool
		s := NewSpool(w)
		s.Gone = func() { gone.Store(true) }
		fmt.Fprint(s, "anybody?\n")
		s.Flush()
		if !gone.Load() {
			t.Error("nobody was told")
		}
	})
}

// TestProgressOnStoppedTerminal: it holds up nobody, and does not pile up.
func TestProgressOnStoppedTerminal(t *testing.T) {
	raced.Bubble(t, func(t *testing.T) {
		w := newStream()
		s := NewSpool(w)
		s.Wait = time.Second
		p := StartBar(s, func() int { return 60 }, "run", "events", func() Gauge { return Gauge{Done: -1} })
		time.Sleep(time.Hour)
		p.Stop()
		close(w.open)
		s.Flush()
		if got := strings.Count(w.String(), "\r"); got != 2 { // what was drawn first, and its removal
			t.Errorf("%d drawings were kept, want 2", got)
		}
	})
}
