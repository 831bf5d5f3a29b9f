package main

import (
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/snapshot/lastsave"
	"github.com/chordkv/chord/internal/testutil/memnet"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// The ring records each complete snapshot and no other, and users do not see the record.
func TestSnapshotIsRecorded(t *testing.T) {
	memnet.Bubble(t, func(t *testing.T) {
		r := startLab(t, 1)
		c, err := rpc.NewClient(rpc.DefaultClientConfig(r.addrs[0].addr))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		hello, err := c.Hello(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		wantAge := func(want time.Duration) {
			t.Helper()
			stored, err := c.Get(t.Context(), []byte(lastsave.Key), node.LevelQuorum)
			if err != nil {
				t.Fatal(err)
			}
			got, err := lastsave.Parse(stored.Value, hello.Cluster.String())
			if err != nil || time.Since(got).Round(time.Minute) != want {
				t.Errorf("got %v, %v, want a time %v ago", got, err, want)
			}
		}
		for _, path := range []string{"-", filepath.Join(t.TempDir(), "file")} {
			r.chord(0, "", "snapshot", "save", path)
			wantAge(0)
			time.Sleep(time.Minute)
		}
		a, _, _ := realApp(r.addrs...)
		reader, broken := io.Pipe()
		reader.Close()
		a.Stdout = broken
		a.run(t.Context(), []string{"snapshot", "save", "-"})
		wantAge(time.Minute)
		if got := r.do("DBSIZE") + r.do("KEYS", "*") + r.chord(0, "", "export", "-"); got != "0[]" {
			t.Errorf("the empty ring shows %q", got)
		}
	})
}
