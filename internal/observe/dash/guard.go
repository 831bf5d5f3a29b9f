package dash

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
)

// Guard protects next, the admin port's handler, from requests that other websites make a browser send. An operator's
// browser can reach private addresses, which allows two attacks:
//
//   - A site that points its own name at 127.0.0.1 could read the responses [Jackson et al., Protecting Browsers from
//     DNS Rebinding Attacks, CCS 2007]. The Host header must therefore be an IP address, localhost, or one of names.
//   - An image or a form can start a profile or delete a key without reading the response. The only cross-site request
//     allowed is therefore a navigation to the dashboard's page.
//
// /metrics, /healthz and /readyz are exempt, because monitoring systems request them by any host name and they contain
// no secrets. gRPC requests from browsers are always rejected.
func Guard(next http.Handler, names []string) http.Handler {
	var crossOrigin http.CrossOriginProtection
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", "default-src 'none'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		h.Set("X-Frame-Options", "DENY")
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("Cross-Origin-Opener-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		from := r.Header.Get("Sec-Fetch-Site")
		switch {
		case IsGRPC(r):
			if from != "" || r.Header.Get("Origin") != "" {
				http.Error(w, "gRPC requests from browsers are not allowed", http.StatusForbidden)
				return
			}
		case slices.Contains([]string{"/metrics", "/healthz", "/readyz"}, r.URL.Path):
		case !served(r.Host, names):
			http.Error(w, fmt.Sprintf("host name %q is not allowed: use the server's IP address, or start chordd with --admin-names %s", r.Host, hostOf(r.Host)),
				http.StatusMisdirectedRequest)
			return
		case crossOrigin.Check(r) != nil, from != "" && from != "same-origin" && from != "none" && !visits(r):
			http.Error(w, "cross-site requests are not allowed", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// IsGRPC reports whether a request is a call of a gRPC service.
func IsGRPC(r *http.Request) bool {
	return r.ProtoMajor == 2 && strings.HasPrefix(r.Header.Get("Content-Type"), "application/grpc")
}

// visits reports whether somebody follows a link to the page.
func visits(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Path == "/" && r.Header.Get("Sec-Fetch-Mode") == "navigate" && r.Header.Get("Sec-Fetch-Dest") == "document"
}

// served reports whether no other site can be behind the host of a request.
func served(host string, names []string) bool {
	name := hostOf(host)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	return slices.ContainsFunc(append([]string{"localhost"}, names...), func(n string) bool {
		return strings.EqualFold(strings.TrimSuffix(n, "."), strings.TrimSuffix(name, "."))
	})
}

// hostOf returns HOST:PORT, or HOST, without the port, and without the brackets of an IPv6 address.
func hostOf(host string) string {
	if name, _, err := net.SplitHostPort(host); err == nil {
		return name
	}
	return strings.Trim(host, "[]")
}
