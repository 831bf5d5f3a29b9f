package doctor

import (
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/ring"
)

// peers returns a peer-to-peer ring in which each of n peers has every key.
func peers(n int) View {
	v := five()
	v.Processes = v.Processes[:n]
	for i := range v.Processes {
		p := &v.Processes[i]
		p.Replicas, p.WriteQuorum, p.ReadQuorum, p.Group = 5, 3, 3, n
		p.Settings, p.Gossip.Members = map[string]string{"peer-to-peer": "true"}, n
		p.Replication = &replication.Status{SmallestSet: n, Owned: []ring.Arc{ring.FullArc()}}
	}
	return v
}

func TestSmallRingOfPeers(t *testing.T) {
	lose := func(v *View) {
		lost := five().Processes[4]
		lost.State, lost.Since = Dead, ago(time.Minute)
		v.Processes = append(v.Processes, lost)
	}
	for name, c := range map[string]struct {
		peers   int
		change  func(*View)
		healthy bool
	}{
		"two":                    {2, func(*View) {}, true},
		"four":                   {4, func(*View) {}, true},
		"a peer is dropped":      {2, lose, true},
		"one is left":            {1, func(*View) {}, false},
		"a peer lacks keys":      {3, func(v *View) { v.Processes[0].Replication.SmallestSet = 2 }, false},
		"a server is not a peer": {3, func(v *View) { v.Processes[0].Settings = nil }, false},
		"a peer has moved": {2, func(v *View) {
			v.Processes = append(v.Processes, Process{Addr: "10.0.0.9:7400", State: Dead, Since: now})
		}, true},
		"a lost peer still votes": {2, func(v *View) {
			lose(v)
			v.Processes[0].Replication.Behind = []replication.Lag{{Addr: "10.0.0.5:7400", State: replication.Down, Share: 0.5}}
		}, false},
	} {
		v := peers(c.peers)
		c.change(&v)
		report := Examine(v)
		if got := report.Sentence == "The ring is healthy."; got != c.healthy {
			t.Errorf("%s: got %+v, want healthy: %v", name, report, c.healthy)
		}
		for _, f := range report.Findings {
			for _, step := range f.Do {
				if f.ID == "few-copies" && strings.Contains(step.Text, "--replicas") {
					t.Errorf("%s: got the advice %q", name, step.Text)
				}
			}
		}
	}
}
