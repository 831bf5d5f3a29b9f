package doctor

import (
	"strings"
	"testing"
	"time"
)

func TestAdviceFitsWhatFillsTheStore(t *testing.T) {
	const mib, minutes = 1 << 20, 60_000
	for _, c := range []struct {
		name       string
		tombstones Tombstones
		change     func(v *View)
		want, not  string
	}{
		{name: "earlier release", want: "delete keys", not: "tombstone"},
		{name: "values", tombstones: Tombstones{1, mib, 5 * minutes, 5 * minutes}, want: "delete keys", not: "tombstone"},
		{name: "both", tombstones: Tombstones{1, 30 * mib, 5 * minutes, 5 * minutes}, want: "take 30 MiB\ndelete keys", not: "--max-memory"},
		{name: "tombstones", tombstones: Tombstones{1, 90 * mib, 5 * minutes, 5 * minutes}, want: "after 5m0s, or lower", not: "delete keys"},
		{name: "short grace period", tombstones: Tombstones{1, 90 * mib, minutes, minutes}, want: "raise --max-memory", not: "lower"},
		{name: "forever", tombstones: Tombstones{1, 90 * mib, 0, 0}, want: "remove --tombstone-grace 0", not: "wait"},
		{name: "mixed ring", tombstones: Tombstones{1, 90 * mib, 60 * minutes, 5 * minutes}, want: "upgrade all servers", not: "wait"},
		{
			name: "replica down", tombstones: Tombstones{1, 90 * mib, 5 * minutes, 5 * minutes}, want: "start the servers that are down", not: "delete keys",
			change: func(v *View) { die(v, Dead).Since = ago(time.Minute) },
		},
		{
			name: "nearly full", tombstones: Tombstones{1, 90 * mib, 5 * minutes, 5 * minutes}, want: "take 90 MiB", not: "delete keys",
			change: func(v *View) { v.Processes[0].StoreError, v.Processes[0].MemoryBytes = "", 95*mib },
		},
		{
			name: "disk", tombstones: Tombstones{1, 900 * mib, 5 * minutes, 5 * minutes}, want: "about 900 MiB before compression", not: "--max-memory",
			change: func(v *View) {
				p := &v.Processes[0]
				p.MemoryBytes, p.MemoryLimit, p.DiskBytes = 0, 0, 1<<30
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := five()
			p := &v.Processes[0]
			p.StoreError, p.MemoryBytes, p.MemoryLimit, p.DiskBytes, p.Tombstones = "full", 100*mib, 100*mib, 0, c.tombstones
			if c.change != nil {
				c.change(&v)
			}
			var got string
			for _, f := range Examine(v).Findings {
				if f.ID == "store-refuses" || f.ID == "space" {
					got += f.Why
					for _, step := range f.Do {
						got += "\n" + step.Text
					}
				}
			}
			if !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
				t.Errorf("got:\n%s\nwant %q and not %q", got, c.want, c.not)
			}
		})
	}
}
