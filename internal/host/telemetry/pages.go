package telemetry

import (
	"context"
	"fmt"
	"html/template"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// Pages returns what operators and their programs get over any version of HTTP. profiles may be nil.
func Pages(registry *prometheus.Registry, ready func(ctx context.Context, settled bool) Readiness, title string, profiles http.Handler) *http.ServeMux {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{Registry: registry}))
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ready(r.Context(), r.URL.Query().Has("settled")).ServeHTTP(w, r)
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
