package main

import (
	"net/http"
	"net/http/pprof"
	"net/netip"
)

// profiles serves /debug/pprof/. It is not in internal/host because net/http/pprof puts itself on the default server of
// every program that imports it.
func profiles() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	return loopbackOnly(mux.ServeHTTP)
}

// loopbackOnly refuses callers on other machines: profiles show memory, and cost time.
func loopbackOnly(serve http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err != nil || !from.Addr().Unmap().IsLoopback() {
			http.Error(w, "profiles are only served to clients on the same machine", http.StatusForbidden)
			return
		}
		serve(w, r)
	}
}
