package dataformat

import (
	"testing"

	"github.com/chordkv/chord/internal/redo"
	"github.com/chordkv/chord/node/kv"
)

func TestNext(t *testing.T) {
	for step := range Step(2 * stages) {
		for stage := range stages {
			if got := step.Next(stage); got.Stage() != stage || got <= step || got > step+Step(stages) {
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
