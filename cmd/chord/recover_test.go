package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/testutil/memnet"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// chord recover refuses to give up a server that is running behind a network fault, but it does give up the replica of
// a server that has returned without its data.
func TestRecoverRefusesWhileServerRuns(t *testing.T) {
	const missing = "127.0.0.1:7410"
	for _, c := range []struct {
		name  string
		links []*chordv1.PeerLink
		want  int
	}{
		{"unreachable", []*chordv1.PeerLink{{Addr: missing, State: "down"}}, cli.ExitPrecondition},
		{"empty", nil, cli.ExitOK},
	} {
		memnet.Run(t, c.name, func(t *testing.T) {
			w := newWorld()
			w.ring.ofThree()
			asked := w.ring.seen["127.0.0.1:7400"]
			asked.Links = &chordv1.PeerLinks{Indirect: c.links}
			asked.Status.Closed = []*chordv1.ClosedArc{{Missed: []string{missing}}}
			w.ring.seen[missing].Forced = &chordv1.ForcedStatus{SetAside: 1}
			w.admin.status.Process, w.admin.status.Addr, w.admin.status.Closed = asked.Status.Process, asked.Status.Addr, asked.Status.Closed

			code := w.chord(t, "recover", "--yes")
			recovered := slices.ContainsFunc(w.admin.asked, func(call string) bool { return strings.HasPrefix(call, "recover") })
			if code != c.want || recovered != (c.want == cli.ExitOK) || !recovered && !strings.Contains(w.err.String(), missing) {
				t.Errorf("got exit code %d, calls %q and %q; want exit code %d", code, w.admin.asked, w.err.String(), c.want)
			}
			for _, want := range []string{"deleted keys may have reappeared", missing + " has set records aside"} {
				if recovered && !strings.Contains(w.out.String(), want) {
					t.Errorf("got %q, want %q in it", w.out.String(), want)
				}
			}
		})
	}
}
