package host

import (
	"net/http"
	"time"

	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/observe/dash"
)

// newAdminServer returns the HTTP server for operators: pages, and the services of grpcServer, which may be nil, over
// HTTP/2 without encryption on the same port. names are those that browsers may use besides addresses.
func newAdminServer(grpcServer *grpc.Server, pages http.Handler, names []string) *http.Server {
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	protocols.SetUnencryptedHTTP2(true)
	return &http.Server{
		Handler: dash.Guard(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if grpcServer != nil && dash.IsGRPC(r) {
				grpcServer.ServeHTTP(w, r)
				return
			}
			pages.ServeHTTP(w, r)
		}), names),
		Protocols: &protocols,
		// A CPU profile is written for as long as the caller asks, and a leave takes what it takes: so no WriteTimeout.
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
	}
}
