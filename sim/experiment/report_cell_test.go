package experiment

import (
	"strings"
	"testing"

	"github.com/chordkv/chord/sim"
)

func TestPercent(t *testing.T) {
	for share, want := range map[float64]string{
		0: "0%", 1: "100%", 0.5: "50%", 0.1: "10%", 0.98766: "98.77%", 0.999997: "99.9997%", 0.000003: "0.0003%",
	} {
		if got := percent(share); got != want {
			t.Errorf("percent(%v): got %s, want %s", share, got, want)
		}
	}
}

// isShare goes by a metric's name, so it must agree with the metric's description.
func TestSharesAreRecognized(t *testing.T) {
	for _, m := range MetricsOf(&sim.Result{}) {
		if got, want := isShare(m.Name), strings.HasPrefix(m.Doc, "share "); got != want {
			t.Errorf("isShare(%s): got %v, want %v", m.Name, got, want)
		}
	}
}

func TestCSVHasNoFormulas(t *testing.T) {
	for text, want := range map[string]string{"=1+1": "'=1+1", "@a": "'@a", "-1+A1": "'-1+A1", "-1.5": "-1.5", "-": "-", "a=b": "a=b"} {
		if got := withoutFormula(text); got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

func TestCoarseRowsMayBeEqual(t *testing.T) {
	for slowest, want := range map[float64]bool{0.5: false, 0.51: true} {
		r := &Report{}
		table := r.AddTable("times", "Times", Column{Name: "servers", Of: Given}, Column{Name: "mean"}, Column{Name: "slowest"})
		table.Add(64, 0.36, slowest)
		table.Add(256, 0.36, slowest)
		addIdenticalRows(r, table)
		if got := r.Headline != ""; got != want {
			t.Errorf("slowest %v: got the headline %q", slowest, r.Headline)
		}
	}
}
