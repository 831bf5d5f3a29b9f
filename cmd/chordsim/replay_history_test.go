package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/proof"
	"github.com/chordkv/chord/sim"
)

// oldRead is what is known of a busy key in a minute, of which the last read shows the value before the last one.
func oldRead(t *testing.T) *proof.History {
	t.Helper()
	start := time.Date(2026, 3, 1, 12, 0, 3, 0, time.UTC)
	const writes = 500
	var notes []proof.Note
	for i := range uint64(writes) {
		at, version := time.Duration(start.UnixNano())+time.Duration(i)*time.Minute/writes, proof.Version{Time: i + 1, Origin: 7}
		notes = append(notes,
			proof.Note{Process: 1, Begin: 10*i + 1, Kind: proof.Given, Version: version, Value: i + 1, Request: i + 1, At: at},
			proof.Note{Process: 1, End: 10*i + 2, Version: version, Value: i + 1, At: at},
			proof.Note{Process: 1, Begin: 10*i + 3, End: 10*i + 4, Version: version, Value: i + 1, At: at},
		)
	}
	old := notes[len(notes)-4]
	old.Begin, old.End, old.At = 10*writes, 10*writes+1, notes[len(notes)-1].At+time.Second
	notes = append(notes, old)
	everything := func(proof.Version) bool { return true }
	wrong := proof.Check(notes, everything)
	if wrong == nil || wrong.Rule != proof.Back {
		t.Fatalf("got %+v, want a history in which an old value comes back", wrong)
	}
	h := proof.NewHistory(wrong, notes, everything)
	h.Key, h.Written = "5f3a0c11d2e4b677", start.Add(time.Minute)
	h.Processes = []proof.Process{{Number: 1, Addr: "chord-0.chord.production.svc.cluster.local:4440"}}
	for i := range 20 {
		h.Happened = append(h.Happened, proof.Event{
			At: start.Add(time.Minute + time.Duration(i)*10*time.Millisecond), Addr: "chord-1.chord.production.svc.cluster.local:4440",
			What: fmt.Sprintf("event %d:\n\x1b[31mchord-2.chord.production.svc.cluster.local:4440 has died", i),
		})
	}
	return &h
}

func save(t *testing.T, h *proof.History) string {
	t.Helper()
	text, err := json.MarshalIndent(h, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// However much is known, a screen shows what matters.
func TestDrawingFitsTheScreen(t *testing.T) {
	t.Chdir(t.TempDir())
	out := newWorld().must(t, cli.ExitUnhealthy, "replay", write(t, "busy.history", save(t, oldRead(t))))
	for line := range strings.Lines(out) {
		line = strings.TrimSuffix(line, "\n")
		if utf8.RuneCountInString(line) > 80 || strings.TrimRight(line, " ") != line || strings.ContainsFunc(line, unicode.IsControl) {
			t.Errorf("%q is too wide, or ends in blanks, or steers the terminal", line)
		}
	}
	for _, want := range []string{"1,497 other records", "12 earlier events", "event 19:", "(2)", "B is newer than A."} {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("the drawing has no %q:\n%s", want, out)
		}
	}
	if strings.Count(out, "\n") > 45 {
		t.Errorf("%d lines are too many:\n%s", strings.Count(out, "\n"), out)
	}
}

// What an editor has made of the file is read all the same.
func TestHistorySavedByAnEditor(t *testing.T) {
	t.Chdir(t.TempDir())
	w, text := newWorld(), save(t, oldRead(t))
	want := w.must(t, cli.ExitUnhealthy, "replay", write(t, "plain.history", text))
	lines := strings.ReplaceAll(text, "\n", "\r\n")
	wide, err := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune("\ufeff"+lines)))
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{"crlf.history": lines, "bom.json": "\ufeff" + lines, "utf16.txt": string(wide)} {
		if got := w.must(t, cli.ExitUnhealthy, "replay", write(t, name, text)); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

// What is searched does the same to one key as the real processes did, as often.
func TestSearchIsLikeTheHistory(t *testing.T) {
	s, err := likeHistory(oldRead(t))
	if err != nil {
		t.Fatal(err)
	}
	rates := make(map[string]float64)
	for _, w := range s.Workload {
		rates[w.Op] = w.Rate
		if w.Keys != 1 {
			t.Errorf("%s: %d keys, want 1", w.Op, w.Keys)
		}
	}
	if len(rates) != 2 || rates[sim.OpPut] != 8.2 || rates[sim.OpGet] != 8.2 {
		t.Errorf("got %v a second, want 500 puts and as many gets in 61 seconds", rates)
	}
	res, err := sim.Run(t.Context(), s, sim.Observer{})
	if err != nil || res.Unchecked() != nil || len(res.Checked) != 1 || res.Checked[0].Check != sim.CoverAnswers {
		t.Errorf("got %+v, %v, want a run that checks the answers", res, err)
	}
}
