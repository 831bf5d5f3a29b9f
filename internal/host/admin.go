package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/rpc"
)

// admin serves operators and browsers at their own address.
type admin struct {
	grpc      *grpc.Server // nil in an encrypted ring, where operators need a token and use the ring's port
	http      *http.Server
	dashboard *dash.Dashboard
}

func (p *process) newAdmin(registry *prometheus.Registry) *admin {
	a := &admin{dashboard: p.newDashboard()}
	if p.encryption.guard == nil {
		a.grpc = grpc.NewServer()
		p.server.RegisterAdmin(a.grpc, p.adminOptions())
	}
	pages := telemetry.Pages(registry, p.readiness, p.upgrade.Complete, p.local.Addr, p.options.Profiles) // which registers metrics too
	pages.Handle("/", a.dashboard)
	a.http = newAdminServer(a.grpc, pages, p.cfg.AdminNames)
	return a
}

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

// adminOptions returns what operators may ask of the server, on either port.
func (p *process) adminOptions() rpc.AdminOptions {
	options := rpc.AdminOptions{
		Started: p.started, Store: p.cfg.Store, Leave: p.leaveForOperator, LetIn: p.standing.letIn, Outside: p.member.whyOutside,
		Checked: p.selfCheck.Status, Recovering: p.selfCheck.Recovering, HistoryName: p.selfCheck.HistoryName,
		Unsettled: func(ctx context.Context) string { return p.readiness(ctx, true).Problem() },
		Recover:   p.recovery.recoverKeys, Stranded: p.core.Internal(contract.InModule{}).Stranded, Offline: p.replica.DescribeOffline,
		SetAside: archive.Service{Archive: p.data.Aside, Keeper: p.replica.Discarder(p.localClient.client), Placement: p.core.Placement},
	}
	if p.data.OnDisk() {
		options.Backup = p.backup
	}
	if p.adminListener != nil {
		options.Dashboard = p.linkTo
	}
	if p.gossipListener != nil {
		options.Zone, options.Away = p.cfg.Zone, p.witness.Away
		options.Zones = func() map[string]int { return p.gossiper.zones() }
	}
	return options
}

func (a *admin) serve(l net.Listener) error {
	if err := a.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("admin: %w", err)
	}
	return nil
}

// stop lets operators and browsers finish, as long as ctx allows. The receiver may be nil.
func (a *admin) stop(ctx context.Context) {
	if a == nil {
		return
	}
	a.dashboard.Close()      // or Shutdown would wait for its viewers
	_ = a.http.Shutdown(ctx) // close disconnects the remaining clients
}

// close disconnects all clients. The receiver may be nil.
func (a *admin) close() {
	if a == nil {
		return
	}
	a.dashboard.Close()
	if a.grpc != nil {
		a.grpc.Stop()
	}
	_ = a.http.Close() // its errors are those of connections that are cut on purpose
}
