package store

import (
	"bytes"
	"testing"
	"time"

	"github.com/chordkv/chord/ring"
)

func TestOnlyAProvisionalIDIsReplaced(t *testing.T) {
	provisional, chosen := ring.ServerID{1}, ring.ServerID{1, 15: 7}
	for _, c := range []struct {
		name        string
		first, want ring.ServerID
		member      bool
	}{
		{"provisional", provisional, chosen, false},
		{"final", ring.ServerID{1, 15: 1}, ring.ServerID{1, 15: 1}, false},
		{"member of a ring", provisional, provisional, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := t.TempDir()
			open := func() *Dir {
				d, err := OpenDir(path, DirOptions{Random: bytes.NewReader(c.first[:]), Now: time.Now})
				if err != nil {
					t.Fatal(err)
				}
				return d
			}
			d := open()
			if c.member {
				if err := d.SetCluster([16]byte{1}); err != nil {
					t.Fatal(err)
				}
			}
			if err := d.SetServerID(chosen); (err == nil) != (c.want == chosen) {
				t.Errorf("SetServerID returned %v", err)
			}
			if err := d.Close(); err != nil {
				t.Fatal(err)
			}
			d = open()
			defer d.Close()
			if got := d.Identity().Process; got != c.want {
				t.Errorf("the directory has the ID %x, want %x", got, c.want)
			}
		})
	}
}
