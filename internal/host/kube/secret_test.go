package kube

import (
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync/atomic"
	"testing"
)

// respond returns a handler that sends a status code if text is a number, and otherwise text.
func respond(text string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		if code, err := strconv.Atoi(text); err == nil {
			w.WriteHeader(code)
		}
		fmt.Fprint(w, text)
	}
}

func outcomeOf(err error) string {
	switch {
	case errors.Is(err, ErrRefused):
		return "refused"
	case err != nil:
		return "failed"
	}
	return "ok"
}

func TestEnsureRingSecret(t *testing.T) {
	const running = `{"status": {"readyReplicas": 2}}`
	for name, c := range map[string]struct {
		secret, set, want string
		created           bool
	}{
		"installation":           {"404", "404", "ok", true},
		"pods wait for it":       {"404", `{"status": {"replicas": 3}}`, "ok", true},
		"released chart":         {"403", "403", "ok", true},
		"upgrade":                {`{"data": {"secret": "eA=="}}`, running, "ok", false},
		"another Secret":         {`{"data": {"redis-password": "eA=="}}`, "404", "refused", false},
		"lost":                   {"404", running, "refused", false},
		"unreadable Secret":      {"500", "404", "failed", false},
		"unreadable StatefulSet": {"404", "500", "failed", false},
	} {
		var posted atomic.Bool
		routes := http.NewServeMux()
		routes.Handle("GET /api/v1/namespaces/shop/secrets/chord", respond(c.secret))
		routes.Handle("GET /apis/apps/v1/namespaces/shop/statefulsets/chord", respond(c.set))
		routes.HandleFunc("POST /api/v1/namespaces/shop/secrets", func(w http.ResponseWriter, _ *http.Request) {
			posted.Store(true)
			fmt.Fprint(w, "{}")
		})
		created, err := serveAPI(t, routes).EnsureRingSecret(t.Context(), "chord", "value")
		if outcomeOf(err) != c.want || created != c.created || posted.Load() != c.created {
			t.Errorf("%s: got created=%v, posted=%v, %v", name, created, posted.Load(), err)
		}
	}
}

func TestCheckFormerName(t *testing.T) {
	for _, c := range []struct{ claim, want string }{
		{"404", "ok"},
		{"403", "failed"},
		{`{"metadata": {"labels": {"app.kubernetes.io/name": "web"}}}`, "refused"},
		{`{"metadata": {"labels": {"app.kubernetes.io/name": "web", "app.kubernetes.io/instance": "web"}}}`, "ok"},
	} {
		routes := http.NewServeMux()
		routes.Handle("GET /api/v1/namespaces/shop/persistentvolumeclaims/data-web-0", respond(c.claim))
		if err := serveAPI(t, routes).CheckFormerName(t.Context(), "web", "web-chord"); outcomeOf(err) != c.want {
			t.Errorf("%s: got %v, want %s", c.claim, err, c.want)
		}
	}
}
