package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
)

// Replaced servers share one finding, and are not blamed when another server fails.
func TestDepartedServers(t *testing.T) {
	v, reports := quartered()
	for i := range 24 {
		v.Processes = append(v.Processes, Process{ID: fmt.Sprint("old", i), Addr: fmt.Sprintf("10.0.1.%d:7400", i), State: Dead, Since: ago(time.Minute)})
	}
	want := func(sentence, findings string) {
		t.Helper()
		r := Examine(v)
		var got []string
		for _, f := range r.Findings {
			got = append(got, f.ID+":"+f.Process)
		}
		if r.Sentence != sentence || fmt.Sprint(got) != findings {
			t.Errorf("got %q with %v, want %q with %s", r.Sentence, got, sentence, findings)
		}
	}
	want("The ring is healthy.", "[gone:]")

	failed := die(&v, Dead)
	reports[0].Owned = append(reports[0].Owned, reports[3].Owned...)
	reports[0].Behind = []replication.Lag{{Addr: failed.Addr, State: replication.Down, Share: 0.25}}
	want("One server is not responding. No data has been lost.", "[away:id4 gone:]")
}
