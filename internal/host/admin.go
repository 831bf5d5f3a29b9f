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
	"github.com/chordkv/chord/internal/host/address"
	"github.com/chordkv/chord/internal/host/archive"
	"github.com/chordkv/chord/internal/host/telemetry"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/internal/reach"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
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

// newWitness returns what remembers how the process was, for whoever looks at the ring.
func (p *process) newWitness(log *eventlog.Log, m *rpc.Metrics) *dash.Witness {
	return dash.NewWitness(dash.WitnessOptions{
		Log: log, Now: p.local.Now, Activity: p.activity,
		Status:   func() *chordv1.StatusResponse { return p.server.Status() },
		Repaired: p.counted.CopiedBytes,
		Departed: func() []string { return p.core.Internal(contract.InModule{}).Departed() },
		Static: func(o *chordv1.ObserveResponse) {
			sizes := p.upgrade.Limits().Shared(p.upgrade.Step())
			o.MaxKeyBytes, o.MaxValueBytes = uint32(sizes.Key), uint32(sizes.Value)
			if p.standing.stopping() { // other stopping servers must not count on this one; see findReceivers
				o.Status.Ready, o.Status.Draining = false, true
			}
			o.Links = linksToProto(p.reach.Links())
			o.Settings, o.Troubles = p.sharedSettings(), append(p.otherRing.troubles(), p.address.Troubles()...)
			o.Relay = p.address.Status()
			load := p.admission.Stats()
			o.Connections, o.Load = p.connections.status(), &chordv1.LoadStatus{Overloaded: load.Overloaded, Waiting: uint32(load.Waiting)}
			_, panics := m.Failures()
			o.Panics, o.RefusedByClock = int64(panics), p.counted.RefusedByClock()
			if records := p.data.Pebble(); records != nil {
				disk := records.Metrics()
				o.CorruptReads, o.TreeErrors, o.LostStretches = int64(disk.CorruptRecords), int64(disk.TreeErrors), int64(disk.Lost)
				inner := records.Internal(contract.InModule{})
				o.Troubles = appendFailures(o.Troubles, doctor.SalvageTrouble, inner.SalvageFailures())
				o.Troubles = appendFailures(o.Troubles, doctor.DiskTrouble, inner.DiskFailures())
				o.Troubles = append(o.Troubles, p.data.DeletedFiles(inner)...)
			}
		},
	})
}

// appendFailures appends a trouble for a series of failures, unless the series is empty.
func appendFailures(troubles []*chordv1.Trouble, kind string, f contract.Failures) []*chordv1.Trouble {
	if f.Count == 0 {
		return troubles
	}
	return append(troubles, &chordv1.Trouble{Kind: kind, Text: f.Err.Error(), Count: uint32(f.Count), FirstMs: f.First.UnixMilli(), LastMs: f.Last.UnixMilli()})
}

// linksToProto never returns nil, because an unset field identifies a server of an older version.
func linksToProto(links []reach.Link) *chordv1.PeerLinks {
	m := &chordv1.PeerLinks{}
	for _, l := range links {
		m.Indirect = append(m.Indirect, &chordv1.PeerLink{Addr: l.Peer, State: l.State.String(), Via: l.Via, ForMs: l.For.Milliseconds(), Calling: l.Calling})
	}
	return m
}

// newDashboard returns the page for browsers.
func (p *process) newDashboard() *dash.Dashboard {
	o := dash.Options{
		Log: p.log.With().Str("part", "dashboard").Logger(), Self: p.local.Identity.String(), Zone: p.cfg.Zone, Witness: p.witness,
		Cluster: func() string {
			id, _ := p.local.Cluster()
			return id.String()
		},
		Ask: p.peers.Observe, Client: p.localClient.client, Examine: doctor.Examine,
		DownloadBytes: p.budget.reads / 2,
		Lookup: func(ctx context.Context, id ring.ID) (node.Lookup, error) {
			return p.core.LookupBy(ctx, node.Iterative, id)
		},
		Fetch: func(ctx context.Context, to ring.Ref, wants []node.Want) ([]node.Found, error) {
			who := node.Member{Addr: to.Addr} // whoever it is by now
			if to.Addr == p.local.Addr {
				return p.core.Fetch(ctx, who, node.Ballot{}, wants)
			}
			return p.peers.Fetch(ctx, who, node.Ballot{}, wants)
		},
		Replicas: p.cfg.Replicas, MaxValueBytes: p.upgrade.Limits().Affordable,
	}
	o.Encrypted = p.encryption.guard != nil
	o.Walk = p.localClient.walkRing
	o.Gossips = func() bool { return p.gossipListener != nil && !p.address.HasGuests() }
	if p.options.Lab != nil {
		o.Lab = p.options.Lab
	}
	return dash.New(o)
}

// linkTo returns where browsers on this machine see the ring.
func (p *process) linkTo(still func() error) (string, error) {
	host, port, err := net.SplitHostPort(p.local.AdminAddr)
	if err != nil {
		return "", err
	}
	if address.IsUnspecified(host) {
		host = "127.0.0.1"
	}
	url := "http://" + net.JoinHostPort(host, port) + "/"
	if p.encryption.guard == nil {
		return url, nil
	}
	token, err := p.admin.dashboard.Link(still)
	return url + "#token=" + token, err
}
