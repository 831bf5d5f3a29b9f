package telemetry

import (
	"context"
	"fmt"
	"html/template"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Pages returns the metrics, health checks and profiles of the admin port. profiles may be nil.
//
// upgraded reports whether no old server remains. Until then, /readyz?settled=upgrading is /readyz?settled, and
// afterward it is /readyz. The pods of old servers have no preStop hook, so only readiness can pace their upgrade.
func Pages(registry *prometheus.Registry, ready func(ctx context.Context, settled bool) Readiness, upgraded func() bool, title string, profiles http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{Registry: registry}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		settled := query.Has("settled") && (query.Get("settled") != "upgrading" || !upgraded())
		ready(r.Context(), settled).ServeHTTP(w, r)
	})
	if profiles != nil {
		mux.Handle("GET /debug/pprof/", profiles)
	}
	mux.HandleFunc("GET /debug/{$}", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		_ = indexPage.Execute(w, struct {
			Title    string
			Profiles bool
		}{title, profiles != nil}) // the client is gone; nobody to tell
	})
	return mux
}

var indexPage = template.Must(template.New("index").Parse(`<!DOCTYPE html>
<html lang="en"><head><title>chordd {{.Title}}</title></head>
<body>
<h1>chordd {{.Title}}</h1>
<ul>
<li><a href="/">dashboard</a></li>
<li><a href="/metrics">/metrics</a> for Prometheus</li>
<li><a href="/healthz">/healthz</a> liveness: the server is running</li>
<li><a href="/readyz?verbose">/readyz?verbose</a> readiness: the server has joined the ring and is serving</li>
{{if .Profiles}}<li><a href="/debug/pprof/">/debug/pprof</a> profiles, from this machine only</li>
{{end}}</ul>
</body></html>
`))
