package store_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A directory stores the founders of its ring, and shows whether the bootstrap is complete. Once it is, the directory
// has a new cluster ID and the same key placement.
func TestFounders(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	if list, _, err := d.Founders(); list != nil || err != nil {
		t.Fatalf("a new directory has founders %v, %v", list, err)
	}
	want := []kv.Candidate{
		{Process: kv.Identity{Process: [16]byte{1}, VNodes: 8, Incarnation: 3, Zone: ring.ZoneOf("a")}, Addr: "10.0.0.1:7400"},
		{Process: kv.Identity{Process: [16]byte{2}, VNodes: 1, Incarnation: 1}, Addr: "10.0.0.2:7400"},
	}
	old := [16]byte{7}
	if err := errors.Join(d.SetRing(old, ring.BySlot), d.SetFounders(want)); err != nil {
		t.Fatal(err)
	}
	for _, cluster := range [][16]byte{old, {8}} {
		if err := d.Refound(cluster); err != nil {
			t.Fatal(err)
		}
		closeDir(t, d)
		d = openDir(t, path, dirOptions())
		list, was, err := d.Founders()
		if err != nil || !reflect.DeepEqual(list, want) || was != old {
			t.Errorf("got %v, old %x, %v", list, was, err)
		}
		if got, _ := d.Cluster(); got != cluster || d.Placement() != ring.BySlot {
			t.Errorf("got cluster %x, placement %v", got, d.Placement())
		}
	}
}

func TestFoundersWithFlippedBit(t *testing.T) {
	path := t.TempDir()
	d := openDir(t, path, dirOptions())
	noError(t, d.SetFounders([]kv.Candidate{{Addr: "10.0.0.1:7400"}}))
	raw, err := os.ReadFile(filepath.Join(path, "founders.json"))
	noError(t, err, d.Keep("founders.json", bytes.Replace(raw, []byte("7400"), []byte("7401"), 1)))
	if list, _, err := d.Founders(); err == nil {
		t.Errorf("got %v, want an error", list)
	}
}
