package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/cli"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func wireAt(first byte) *chordv1.Ref {
	return refToWire(ring.Ref{ID: ring.ID{first}, Addr: "192.168.100.200:17400"})
}

// fingersWorld has a server with three virtual nodes: one with a complete table, one that has no fingers yet, and one
// that has not joined.
func fingersWorld() *world {
	w := goldenWorld()
	w.admin.status.Nodes = []*chordv1.NodeStatus{
		{
			Self: wireAt(0x10), Predecessor: wireAt(0x80), Successors: []*chordv1.Ref{wireAt(0x12), wireAt(0x18)},
			Fingers: []*chordv1.Ref{wireAt(0x38), wireAt(0x40), wireAt(0x60)}, Serving: true,
		},
		{Self: wireAt(0x1a), Predecessor: wireAt(0x18), Successors: []*chordv1.Ref{wireAt(0x38)}, Serving: true},
		{Self: wireAt(0xe0), Predecessor: wireAt(0xe0)},
	}
	return w
}

func TestFingers(t *testing.T) {
	const want = `vnode          10000000  192.168.100.200:17400
predecessor    80000000  192.168.100.200:17400
successors     12000000  192.168.100.200:17400
               18000000  192.168.100.200:17400
extra fingers  40000000  192.168.100.200:17400

i        start     interval              node       server
1-154    10000000  [10000000, 14000000)  12000000*  192.168.100.200:17400
155-156  14000000  [14000000, 20000000)  18000000*  192.168.100.200:17400
157-158  20000000  [20000000, 50000000)  38000000   192.168.100.200:17400
159      50000000  [50000000, 90000000)  60000000   192.168.100.200:17400
160      90000000  [90000000, 10000000)  10000000=  192.168.100.200:17400

Row i starts at vnode + 2^(i-1). IDs show the first 8 of their 40 digits.
* from the successor list
= the start lies in this vnode's own key range

To see another vnode of this server, run "chord fingers VNODE" with:
  1a000000 e0000000
`
	w := fingersWorld()
	if got := w.must(t, "fingers"); got != want {
		t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
	if got := w.must(t, "fingers", "1A"); !strings.Contains(got, "158-160  3a000000  [3a000000, 1a000000)  ?") ||
		!strings.HasSuffix(got, "? not looked up yet\n") {
		t.Errorf("a table with missing rows:\n%s", got)
	}
	if got := w.must(t, "fingers", "1a", "-o", "json"); strings.Count(got, `"node":null,"source":"missing"`) != 3 {
		t.Errorf("missing rows in JSON: %s", got)
	}
}

func TestFingersErrors(t *testing.T) {
	for _, c := range []struct {
		args []string
		exit int
		want string
	}{
		{[]string{"127.0.0.1:7400"}, cli.ExitUsage, "use --server"},
		{[]string{""}, cli.ExitUsage, "1 to 40 hexadecimal digits"},
		{[]string{strings.Repeat("a", 41)}, cli.ExitUsage, "1 to 40 hexadecimal digits"},
		{[]string{"10", "1a"}, cli.ExitUsage, "accepts one virtual node"},
		{[]string{"1"}, cli.ExitUsage, "several virtual nodes"},
		{[]string{"77"}, cli.ExitUsage, "no virtual node in the ring"},
		{[]string{"77", "--admin", "127.0.0.1:7402"}, cli.ExitUsage, "no virtual node on 127.0.0.1:7400"},
		{[]string{"e0"}, cli.ExitUnavailable, "has not joined a ring"},
	} {
		w := fingersWorld()
		if exit := w.chord(t, slices.Concat([]string{"fingers"}, c.args)...); exit != c.exit || !strings.Contains(w.err.String(), c.want) || w.out.Len() > 0 {
			t.Errorf("%q: exit code %d, output %q, error %q; want %d and %q", c.args, exit, w.out.String(), w.err.String(), c.exit, c.want)
		}
	}
}
