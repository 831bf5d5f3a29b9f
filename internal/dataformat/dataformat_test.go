package dataformat

import (
	"testing"

	"github.com/chordkv/chord/internal/dataformat/redo"
	"github.com/chordkv/chord/node/kv"
)

func TestNext(t *testing.T) {
	for step := range Step(2 * stages) {
		for stage := range stages {
			if got := step.NextOf(8, stage); got.StageOf(8) != stage || got <= step || got > step+Step(stages) {
				t.Errorf("the next step after %d in the stage %v is %d", step, stage, got)
			}
		}
	}
}

func TestIsRedo(t *testing.T) {
	journal, logged := kv.JournalOf([]byte("{tag}key")), []byte("\x02pagesid8"+redo.LogMarker+"log")
	for name, c := range map[string]struct {
		record kv.Record
		want   bool
	}{
		"journal":                   {kv.Record{Key: journal, Flags: redo.JournalFlags}, true},
		"journal in format 7":       {kv.Record{Key: journal}, false},
		"finished journal":          {kv.Record{Key: journal, Flags: redo.JournalFlags, Tombstone: true}, false},
		"memcached flags":           {kv.Record{Key: []byte("key"), Flags: redo.JournalFlags}, false},
		"head with a log":           {kv.Record{Form: kv.SortedSet, Value: logged}, true},
		"head without a log":        {kv.Record{Form: kv.SortedSet, Value: []byte("\x02pagesid8\x01tree")}, false},
		"string that resembles one": {kv.Record{Value: logged}, false},
	} {
		if got := IsRedo(&c.record); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// A server that knows only format 8 must see that format as active throughout the next switch.
func TestSecondSwitch(t *testing.T) {
	step := Step(Active)
	for i, want := range [][2]int{{8, 8}, {8, 9}, {9, 9}, {8, 9}, {8, 9}, {8, 8}, {8, 8}, {8, 9}} {
		if got := [2]int{step.Format(), step.Required()}; got != want || step.Stage() != Stage(i)%stages || step%6 != 2 {
			t.Errorf("step %d: got the stage %v and the formats %v, want %v", step, step.Stage(), got, want)
		}
		step = step.Next((step.Stage() + 1) % stages)
	}
}

func TestOversizedTombstones(t *testing.T) {
	var o Oversized
	for i := range 300 {
		if o.Refusal() != "" || o.NeedsPurge() != (i > 256) {
			t.Fatalf("after %d tombstones: got %q and %v", i, o.Refusal(), o.NeedsPurge())
		}
		o.Add(make([]byte, KeyBytes9), true)
	}
}
