package dash_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chordkv/chord/internal/observe/dash"
)

// TestGuard asks as browsers and programs do.
func TestGuard(t *testing.T) {
	const ok, foreign, misdirected = http.StatusOK, http.StatusForbidden, http.StatusMisdirectedRequest
	guard := dash.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), []string{"ring.example."})
	for _, c := range []struct {
		name    string
		method  string
		url     string
		headers string // NAME: VALUE, separated by semicolons
		want    int
	}{
		{"curl", "GET", "http://127.0.0.1:7402/debug/pprof/heap", "", ok},
		{"IPv6", "GET", "http://[::1]:7402/", "", ok},
		{"IPv6, the default port", "GET", "http://[::1]/", "", ok},
		{"localhost", "GET", "http://LocalHost:7402/", "", ok},
		{"a name that was told", "GET", "http://ring.example:7402/", "", ok},
		{"the same with a dot", "GET", "http://Ring.Example./", "", ok},
		{"another name, which its owner may lead here", "GET", "http://a.example:7402/debug/pprof/heap", "", misdirected},
		{"one that ends in a known one", "GET", "http://evil.ring.example/", "", misdirected},
		{"one that begins as an address", "GET", "http://127.0.0.1.a.example/", "", misdirected},
		{"Prometheus comes by name", "GET", "http://node-3:7402/metrics", "", ok},
		{"a load balancer, too", "GET", "http://node-3:7402/readyz?verbose", "", ok},
		{"the page asks", "GET", "http://127.0.0.1:7402/api/v1/ring", "Sec-Fetch-Site: same-origin;Sec-Fetch-Mode: cors", ok},
		{"typed in", "GET", "http://127.0.0.1:7402/debug/pprof/", "Sec-Fetch-Site: none;Sec-Fetch-Mode: navigate", ok},
		{"an image elsewhere", "GET", "http://127.0.0.1:7402/debug/pprof/profile", "Sec-Fetch-Site: cross-site;Sec-Fetch-Mode: no-cors;Sec-Fetch-Dest: image", foreign},
		{"an image of another port", "GET", "http://localhost:7402/debug/pprof/profile", "Sec-Fetch-Site: same-site;Sec-Fetch-Dest: image", foreign},
		{"a link to the page", "GET", "http://127.0.0.1:7402/", "Sec-Fetch-Site: cross-site;Sec-Fetch-Mode: navigate;Sec-Fetch-Dest: document", ok},
		{"the page in a frame", "GET", "http://127.0.0.1:7402/", "Sec-Fetch-Site: cross-site;Sec-Fetch-Mode: navigate;Sec-Fetch-Dest: iframe", foreign},
		{"a link to a profile", "GET", "http://127.0.0.1:7402/debug/pprof/profile", "Sec-Fetch-Site: cross-site;Sec-Fetch-Mode: navigate;Sec-Fetch-Dest: document", foreign},
		{"the page changes a key", "PUT", "http://127.0.0.1:7402/api/v1/keys/aA", "Sec-Fetch-Site: same-origin;Origin: http://127.0.0.1:7402", ok},
		{"a form elsewhere", "POST", "http://127.0.0.1:7402/api/v1/dev/processes", "Sec-Fetch-Site: cross-site;Origin: http://a.example", foreign},
		{"a form elsewhere, in an old browser", "POST", "http://10.0.0.1:7402/api/v1/dev/processes", "Origin: http://a.example", foreign},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := httptest.NewRequest(c.method, c.url, nil)
			for header := range strings.SplitSeq(c.headers, ";") {
				if name, value, ok := strings.Cut(header, ": "); ok {
					r.Header.Set(name, value)
				}
			}
			w := httptest.NewRecorder()
			guard.ServeHTTP(w, r)
			if w.Code != c.want {
				t.Errorf("%s %s: %d %s, want %d", c.method, c.url, w.Code, w.Body, c.want)
			}
			if w.Code == misdirected && !strings.Contains(w.Body.String(), "--admin-names") {
				t.Errorf("%s does not say what to do: %s", c.url, w.Body)
			}
			if w.Header().Get("X-Frame-Options") != "DENY" || w.Header().Get("Content-Security-Policy") == "" {
				t.Errorf("headers: %v", w.Header())
			}
		})
	}
}

// gRPC comes by any name, but never from a page.
func TestGuardGRPC(t *testing.T) {
	guard := dash.Guard(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil)
	for origin, want := range map[string]int{"": http.StatusOK, "http://node-3:7402": http.StatusForbidden} {
		r := httptest.NewRequest(http.MethodPost, "http://node-3:7402/chord.v1.AdminService/Leave", nil)
		r.ProtoMajor = 2
		r.Header.Set("Content-Type", "application/grpc")
		if origin != "" {
			r.Header.Set("Origin", origin)
		}
		w := httptest.NewRecorder()
		guard.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("from %q: %d, want %d", origin, w.Code, want)
		}
	}
}
