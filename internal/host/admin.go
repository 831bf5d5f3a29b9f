package host

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/selfcheck"
	"github.com/chordkv/chord/rpc"
)

// admin is what operators see of a process, and what they can have it do.
type admin struct {
	*env
	data        *data
	member      *member
	gossiper    *gossiper
	localClient *localClient
	forced      *forcedElections
	selfCheck   *selfcheck.Check
	server      *rpc.Server

	listener  net.Listener // nil: operators have no address of their own
	grpc      *grpc.Server
	http      *http.Server
	witness   *dash.Witness
	dashboard *dash.Dashboard // nil without the listener

	unregister func() // takes the metrics from Options.Registerer; nil: it has none
}

// listen binds the address for operators, if there is to be one.
func (a *admin) listen() (err error) {
	if a.cfg.HasAdmin() {
		a.listener, err = listen("admin", a.cfg.Admin)
	}
	return err
}

// addr returns the address for operators; empty if there is none.
func (a *admin) addr() string {
	if a.listener == nil {
		return ""
	}
	return a.listener.Addr().String()
}

// requests is what operators may ask of the process; leave is how it leaves its ring and ends.
func (a *admin) requests(leave func(context.Context) error) rpc.AdminOptions {
	options := rpc.AdminOptions{Started: a.started, Store: a.cfg.Store, Leave: leave, LetIn: a.member.letIn, Outside: a.member.whyOutside}
	options.Checked, options.Recovering, options.HistoryName = a.selfCheck.Status, a.selfCheck.Recovering, a.selfCheck.HistoryName
	options.Unsettled = func(ctx context.Context) string { return a.readiness(ctx, true).Problem() }
	if a.data.onDisk() != nil {
		options.Backup = a.backup
	}
	if a.dashboard != nil {
		options.Dashboard = a.linkTo
	}
	if a.gossiper.listener != nil {
		options.Zone, options.Zones, options.Away = a.cfg.Zone, a.gossiper.zones, a.witness.Away
	}
	return options
}

// open serves operators at their own address.
func (a *admin) open(registry *prometheus.Registry, requests rpc.AdminOptions) {
	if a.member.encryption.guard == nil { // else operators need a token, and come by the port of everybody
		a.grpc = grpc.NewServer()
		a.server.RegisterAdmin(a.grpc, requests)
	}
	pages := telemetry.Pages(registry, a.readiness, a.upgrade.Complete, a.local.Addr, a.options.Profiles)
	pages.Handle("/", a.dashboard)
	a.http = newAdminServer(a.grpc, pages, a.cfg.AdminNames)
	a.serve(func() error {
		if err := a.http.Serve(a.listener); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("admin: %w", err)
		}
		return nil
	})
}

// publish gives the metrics to Options.Registerer. The registry must be complete: one that changes afterwards cannot be
// taken back when the process ends.
func (a *admin) publish(registry *prometheus.Registry) error {
	if a.options.Registerer == nil {
		return nil
	}
	labeled := prometheus.WrapRegistererWith(prometheus.Labels{"process": a.local.Addr}, a.options.Registerer)
	if err := labeled.Register(registry); err != nil {
		return fmt.Errorf("metrics: %w", err)
	}
	a.unregister = func() { labeled.Unregister(registry) }
	return nil
}

// unpublish takes the metrics back.
func (a *admin) unpublish() {
	if a.unregister != nil {
		a.unregister()
	}
}

// stop lets operators and browsers finish, as long as ctx allows.
func (a *admin) stop(ctx context.Context) {
	if a.dashboard != nil {
		a.dashboard.Close() // or those who look at it would be waited for
	}
	if a.http != nil {
		_ = a.http.Shutdown(ctx) // whom it would wait for longer is cut off by close
	}
}

// close cuts off whoever is still there.
func (a *admin) close() {
	if a.dashboard != nil {
		a.dashboard.Close()
	}
	if a.http != nil {
		if a.grpc != nil {
			a.grpc.Stop()
		}
		_ = a.http.Close() // its errors are those of connections that are cut on purpose
	}
}
