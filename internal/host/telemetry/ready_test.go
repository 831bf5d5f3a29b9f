package telemetry

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// TestReady runs the script of /readyz answers. The command "ready" takes what is wrong as arguments, and verbose.
func TestReady(t *testing.T) {
	datadriven.RunTest(t, "testdata/ready", func(t *testing.T, d *datadriven.TestData) string {
		group := []ring.Ref{{Addr: "a"}, {Addr: "b"}, {Addr: "c"}}
		s := node.Status{Ready: true, Nodes: []node.NodeStatus{{Serving: true, Group: group}, {Serving: true, Group: group}}}
		if d.HasArg("outside") {
			s.Ready, s.Nodes[1].Serving = false, false
		}
		if d.HasArg("full") {
			s.StoreError = errors.Join(node.ErrStoreFull)
		}
		if d.HasArg("closed") {
			half := ring.Arc{Through: ring.ID{0x80}}
			s.Nodes[0].Closed = []*node.ClosedError{{Arc: half, Missed: []node.Member{{Addr: "b"}, {Addr: "c"}}}}
		}
		if d.HasArg("shut") {
			for i := range s.Nodes {
				s.Nodes[i].View = ring.View{Pred: ring.Ref{ID: ring.ID{byte(i) << 7}}, Self: ring.Ref{ID: ring.ID{byte(i+1) << 7}}}
				s.Nodes[i].Closed = []*node.ClosedError{{Arc: s.Nodes[i].View.Arc(), Missed: []node.Member{{Addr: "b"}, {Addr: "c"}}}}
			}
		}
		s.Alone = d.HasArg("alone")
		target := "/readyz"
		if d.HasArg("verbose") {
			target += "?verbose"
		}
		w := httptest.NewRecorder()
		var isolated, outOfSync error
		if d.HasArg("isolated") {
			isolated = errors.New("no majority responds")
		}
		if d.HasArg("behind") {
			outOfSync = errors.New("a replica is behind")
		}
		r, up := Assess(s, nil, isolated, d.HasArg("draining")), time.Minute
		if d.HasArg("young") {
			up = time.Second
		}
		if d.HasArg("settled") {
			r = r.WithSettled(outOfSync, up, s.Alone)
		}
		r.ServeHTTP(w, httptest.NewRequest(http.MethodGet, target, nil))
		return http.StatusText(w.Code) + "\n" + w.Body.String()
	})
}
