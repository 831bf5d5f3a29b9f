package telemetry

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestSettledWhileUpgrading(t *testing.T) {
	outOfSync := func(_ context.Context, settled bool) Readiness { return Readiness{{name: "settled", ok: !settled}} }
	for _, c := range []struct {
		query          string
		upgraded, want bool
	}{
		{"", false, true},
		{"?settled", true, false},
		{"?settled=1", true, false},
		{"?settled=upgrading", false, false},
		{"?settled=upgrading", true, true},
	} {
		w := httptest.NewRecorder()
		pages := Pages(prometheus.NewRegistry(), outOfSync, func() bool { return c.upgraded }, "", nil)
		pages.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz"+c.query, nil))
		if got := w.Code == http.StatusOK; got != c.want {
			t.Errorf("%q with upgraded=%v: got ready=%v, want %v", c.query, c.upgraded, got, c.want)
		}
	}
}
