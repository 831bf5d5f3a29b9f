package server

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/internal/client"
	"github.com/chordkv/chord/rpc/internal/gate"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// AdminOptions holds the callbacks that AdminService needs from the program that hosts the Server. Leave a callback nil
// if the program does not support the feature.
type AdminOptions struct {
	Started time.Time // when the server started
	Store   string    // storage engine: "pebble" or "memory"
	// Leave hands over all data, leaves the ring and stops the server. It returns once the server has left.
	Leave func(ctx context.Context) error
	// LetIn allows a server that has left the ring to join again.
	LetIn func() error
	// Outside returns why the server is not a member of the ring, or nil if no reason is known.
	Outside func() error
	// Unsettled returns why the next server of a rolling restart must not be stopped yet, or "" if it may be.
	Unsettled func(ctx context.Context) string
	// Backup copies the data directory to dir. It is nil for an in-memory store. An error that wraps
	// node.ErrNotCaughtUp is passed on to the caller as a warning.
	Backup func(ctx context.Context, dir string) error
	// Dashboard returns a URL that grants access to the dashboard. The access ends once checkAccess returns an error.
	Dashboard func(checkAccess func() error) (url string, err error)
	// Zones returns the number of live servers per zone, according to gossip. It is nil if gossip is disabled.
	Zones func() map[string]int
	Zone  string // this server's zone
	// Checked returns the results of the server's self-check.
	Checked func() *chordv1.CheckStatus
	// HistoryName returns the name of the history file for key. The self-check writes this file if it detects an
	// incorrect response for the key.
	HistoryName func(key []byte) string
	// Recovering is called before the server gives up waiting for lost replicas. After that, keys may revert to older
	// values.
	Recovering func(ctx context.Context)
	// Recover, if not nil, is called instead of node.Process.Recover. It also checks the recovered collections.
	Recover func(ctx context.Context, within ring.Arc) (*chordv1.RecoverResponse, error)
	// Away returns the number of servers that are down according to gossip. A server is down if it has failed, or has
	// stopped without leaving the ring. Away is nil if gossip is disabled.
	Away func() int
}

// RegisterAdmin registers AdminService on another gRPC server, such as a separate admin listener. To serve it on the
// Server's own listener, set ServerOptions.Admin.
func (s *Server) RegisterAdmin(reg grpc.ServiceRegistrar, opts AdminOptions) {
	reg.RegisterService(withCheck(chordv1.AdminService_ServiceDesc, s.checkTarget), adminService{s: s, opts: opts})
}

// adminService implements AdminService. It converts its errors to gRPC statuses itself, because it may be registered on
// a gRPC server that lacks this package's interceptors.
type adminService struct {
	chordv1.UnimplementedAdminServiceServer
	s    *Server
	opts AdminOptions
}

// Status describes this server. It responds even before the Server has a Processor.
func (a adminService) Status(ctx context.Context, request *chordv1.StatusRequest) (*chordv1.StatusResponse, error) {
	l := a.s.local
	id, _ := l.Cluster()
	write, read := l.Config.Quorums()
	m := &chordv1.StatusResponse{
		Process: l.Identity.Process[:], Cluster: wire.ClusterToProto(id), Addr: l.Addr, Version: l.Version, Incarnation: l.Identity.Incarnation,
		StartedMs: a.opts.Started.UnixMilli(), Draining: a.s.Draining(), Store: a.opts.Store,
		Replicas: uint32(l.Config.Replicas), WriteQuorum: uint32(write), ReadQuorum: uint32(read), Evict: l.Evict,
	}
	m.Gossip = a.gossip()
	if a.opts.Checked != nil {
		m.Check = a.opts.Checked()
	}
	if a.opts.Outside != nil {
		if why := a.opts.Outside(); why != nil {
			m.Outside = wire.Clip(why.Error())
		}
	}
	p, err := a.s.process()
	if err != nil {
		return m, nil
	}
	if request.GetCheckReplicas() && a.opts.Unsettled != nil {
		m.Unsettled = wire.Clip(a.opts.Unsettled(ctx))
	}
	st := p.Status()
	m.Alone, m.ClockOffMs = st.Alone, st.ClockOff.Milliseconds()
	m.Ready, m.Records, m.DiskBytes, m.FreeBytes = st.Ready, st.Store.Records, st.Store.DiskBytes, st.Store.FreeBytes
	m.MemoryBytes, m.MemoryLimit = st.Store.MemoryBytes, st.Store.MemoryLimit
	m.Tombstones = &chordv1.TombstoneStatus{
		Count: st.Store.Tombstones, Bytes: st.Store.TombstoneBytes,
		GraceMs: st.TombstoneGrace.Milliseconds(), ConfiguredGraceMs: a.s.local.Config.TombstoneGrace.Milliseconds(),
	}
	m.Repair = repairToProto(st.Repair)
	switch {
	case st.StoreError != nil:
		m.StoreError = wire.Clip(st.StoreError.Error())
	case st.Strain != nil:
		m.SlowStore = wire.Clip(st.Strain.Error())
	}
	if st.ClockError != nil {
		m.ClockError = wire.Clip(st.ClockError.Error())
	}
	for _, n := range st.Nodes {
		m.Nodes = append(m.Nodes, &chordv1.NodeStatus{
			Self: wire.RefToProto(n.View.Self), Predecessor: wire.RefToProto(n.View.Pred), Successors: wire.RefsToProto(n.View.Succs),
			Fingers: wire.RefsToProto(n.Fingers), Serving: n.Serving, Settled: n.Settled, Group: wire.RefsToProto(n.Group), Share: n.View.Arc().Share(),
		})
		for _, c := range n.Closed {
			m.Closed = append(m.Closed, closedToProto(ctx, p, c))
		}
	}
	if m.Gossip != nil {
		m.Gossip.Minority = len(m.Closed) > 0
	}
	return m, nil
}

func closedToProto(ctx context.Context, p Processor, c *node.ClosedError) *chordv1.ClosedArc {
	m := wire.ClosureToProto(c)
	if c.Err != nil {
		m.Error = wire.Clip(c.Err.Error())
	}
	if sums, err := p.Digest(ctx, []ring.Arc{c.Arc}); err == nil && len(sums) == 1 {
		m.Records = int64(sums[0].Count)
	}
	return m
}

// gossip returns the server's view of the membership, or nil if gossip is disabled.
func (a adminService) gossip() *chordv1.GossipStatus {
	if a.opts.Zones == nil {
		return nil
	}
	m := &chordv1.GossipStatus{Addr: a.s.local.GossipAddr, Zone: a.opts.Zone}
	if a.opts.Away != nil {
		m.Dead = uint32(a.opts.Away())
	}
	zones := a.opts.Zones()
	for _, zone := range slices.Sorted(maps.Keys(zones)) {
		m.Zones = append(m.Zones, &chordv1.ZoneCount{Zone: zone, Members: uint32(zones[zone])})
	}
	return m
}

// Ring lists and checks the ring's virtual nodes. It uses an ordinary client that starts at this server.
func (a adminService) Ring(ctx context.Context, _ *chordv1.RingRequest) (*chordv1.RingResponse, error) {
	ctx, cancel := a.s.bounded(ctx, 0)
	defer cancel()
	cfg := client.DefaultClientConfig(a.s.local.Addr)
	if guard := a.s.opts.Access; guard != nil {
		cfg.Access = guard.Certificates().Pass()
	}
	client, err := client.NewClient(cfg)
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	defer client.Close()
	hello, err := client.Hello(ctx)
	if err == nil && hello.Process.Process != a.s.local.Identity.Process {
		err = fmt.Errorf("%w: this server dialed its own address %s, but reached a different server, %v", wire.ErrWrongProcess, a.s.local.Addr, hello.Process)
	}
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	members, err := client.Ring(ctx, nil)
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	m := &chordv1.RingResponse{}
	var views []ring.View
	for _, member := range members {
		entry := &chordv1.RingMember{
			Self: wire.RefToProto(member.Node), Predecessor: wire.RefToProto(member.View.Pred), Successors: wire.RefsToProto(member.View.Succs),
		}
		if member.Err != nil {
			entry.Error = wire.Clip(member.Err.Error())
		} else {
			views = append(views, member.View)
		}
		m.Members = append(m.Members, entry)
	}
	for _, broken := range ring.CheckRing(views, a.s.local.Config.Successors) {
		m.Problems = append(m.Problems, broken.Error())
	}
	return m, nil
}

// Trace looks up a key, starting at this server, and returns the hops.
func (a adminService) Trace(ctx context.Context, request *chordv1.TraceRequest) (*chordv1.TraceResponse, error) {
	ctx, cancel := a.s.bounded(ctx, 0)
	defer cancel()
	if err := a.s.checkSize(node.Op{Key: request.GetKey()}); err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	p, err := a.s.process()
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	style, err := wire.StyleFromProto(request.GetStyle())
	if err != nil {
		return nil, wire.ErrorToStatus(wire.Invalid(err))
	}
	rule := placementOf(p)
	if rule == ring.Unplaced {
		return nil, wire.ErrorToStatus(node.ErrNotReady)
	}
	began := time.Now()
	found, err := p.LookupBy(ctx, style, rule.Of(request.GetKey()))
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	m := &chordv1.TraceResponse{
		Id: wire.IdToProto(found.ID), Owner: wire.RefToProto(found.Owner.Self), Arc: wire.ArcToProto(found.Owner.Arc()),
		Group: wire.RefsToProto(found.Owner.Group(a.s.local.Config.Replicas)), ElapsedNs: time.Since(began).Nanoseconds(),
	}
	if a.opts.HistoryName != nil {
		m.History = a.opts.HistoryName(request.GetKey())
	}
	for _, hop := range found.Hops {
		h := &chordv1.Hop{Node: wire.RefToProto(hop.Node), RttNs: hop.RTT.Nanoseconds(), Covered: hop.Covered, Via: chordv1.Via(hop.Via)}
		if hop.Err != nil {
			h.Error = wire.Clip(hop.Err.Error())
		}
		if hop.Node == found.Owner.Self {
			h.Arc = m.Arc
		}
		m.Hops = append(m.Hops, h)
	}
	return m, nil
}

// repairReports is the interval between the progress reports of a repair.
const repairReports = 250 * time.Millisecond

// Repair synchronizes the replicas of the requested key ranges, and streams its progress.
func (a adminService) Repair(request *chordv1.RepairRequest, stream grpc.ServerStreamingServer[chordv1.RepairProgress]) error {
	within, err := withinFromProto(request.GetWithin())
	if err != nil {
		return wire.ErrorToStatus(wire.Invalid(err))
	}
	p, err := a.s.process()
	if err != nil {
		return wire.ErrorToStatus(err)
	}
	ctx, cancel := context.WithCancel(stream.Context())
	defer cancel()
	reports, done := make(chan node.Repaired), make(chan error, 1)
	go func() {
		done <- p.Repair(ctx, within, func(r node.Repaired) {
			select {
			case reports <- r:
			case <-ctx.Done():
			}
		})
	}()
	ticker := time.NewTicker(repairReports)
	defer ticker.Stop()
	for {
		m := &chordv1.RepairProgress{}
		select {
		case r := <-reports:
			m.Repaired = repairedToProto(r)
		case <-ticker.C:
		case err := <-done:
			return wire.ErrorToStatus(err)
		case <-a.s.stopping:
			cancel()
			<-done
			return wire.ErrorToStatus(node.ErrNotReady)
		}
		m.Status = repairToProto(p.RepairStatus())
		if err := stream.Send(m); err != nil {
			return err
		}
	}
}

// withinFromProto decodes an optional key range. The default is the whole ring.
func withinFromProto(m *chordv1.Arc) (ring.Arc, error) {
	if m == nil {
		return ring.FullArc(), nil
	}
	return wire.ArcFromProto("within", m)
}

// Recover makes key ranges that have lost quorum available again, with their surviving replicas.
func (a adminService) Recover(ctx context.Context, request *chordv1.RecoverRequest) (*chordv1.RecoverResponse, error) {
	within, err := withinFromProto(request.GetWithin())
	if err != nil {
		return nil, wire.ErrorToStatus(wire.Invalid(err))
	}
	p, err := a.s.process()
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	if a.opts.Recovering != nil {
		a.opts.Recovering(ctx)
	}
	response := new(chordv1.RecoverResponse)
	if a.opts.Recover != nil {
		response, err = a.opts.Recover(ctx, within)
	} else {
		err = p.Recover(ctx, within)
	}
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	return response, nil
}

func repairToProto(s node.RepairStatus) *chordv1.RepairStatus {
	return &chordv1.RepairStatus{
		Behind: uint32(s.Behind), Comparing: uint32(s.Comparing), Waiting: uint32(s.Waiting),
		Moved: s.Moved, Bytes: s.Bytes, Left: s.Left, LeftMs: s.LeftTime.Milliseconds(),
		Held: uint32(s.Held), HeldMs: s.HeldTime.Milliseconds(),
	}
}

func repairedToProto(r node.Repaired) *chordv1.RepairedArc {
	m := &chordv1.RepairedArc{
		Node: wire.RefToProto(r.Node), Peer: wire.RefToProto(r.Peer), Arc: wire.ArcToProto(r.Arc), Sent: int64(r.Sent), Received: int64(r.Received),
	}
	if r.Err != nil {
		m.Error = wire.Clip(r.Err.Error())
	}
	return m
}

// Backup copies the data directory.
func (a adminService) Backup(ctx context.Context, request *chordv1.BackupRequest) (*chordv1.BackupResponse, error) {
	p, err := a.s.process()
	if err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	if a.opts.Backup == nil {
		return nil, status.Error(codes.FailedPrecondition, "this server stores data in memory only, so it has no data directory to back up")
	}
	var warning string
	if err := a.opts.Backup(ctx, request.GetDir()); errors.Is(err, node.ErrNotCaughtUp) {
		warning = wire.Clip(err.Error())
	} else if err != nil {
		return nil, status.Error(codes.FailedPrecondition, wire.Clip(err.Error()))
	}
	return &chordv1.BackupResponse{Records: p.Status().Store.Records, Warning: warning}, nil
}

// Dashboard returns a URL for the dashboard. The URL's access ends when the caller's token becomes invalid.
func (a adminService) Dashboard(ctx context.Context, _ *chordv1.DashboardRequest) (*chordv1.DashboardResponse, error) {
	if a.opts.Dashboard == nil {
		return nil, status.Error(codes.FailedPrecondition, "this server has no dashboard: start it with --admin 127.0.0.1:7402")
	}
	checkAccess := func() error { return nil }
	if by := gate.TokenOf(ctx); by != nil {
		token := *by
		checkAccess = func() error { return a.s.opts.Access.Check(&token) }
	}
	url, err := a.opts.Dashboard(checkAccess)
	if err != nil {
		return nil, status.Error(codes.ResourceExhausted, wire.Clip(err.Error()))
	}
	return &chordv1.DashboardResponse{Url: url}, nil
}

// Leave makes the server leave the ring and stop. With undo, it allows a server that has left to rejoin.
func (a adminService) Leave(ctx context.Context, request *chordv1.LeaveRequest) (*chordv1.LeaveResponse, error) {
	if request.GetUndo() {
		if a.opts.LetIn == nil {
			return nil, status.Error(codes.Unimplemented, "this server does not support rejoining the ring on request")
		}
		if err := a.opts.LetIn(); err != nil {
			return nil, status.Error(codes.FailedPrecondition, wire.Clip(err.Error()))
		}
		return &chordv1.LeaveResponse{}, nil
	}
	if a.opts.Leave == nil {
		return nil, status.Error(codes.Unimplemented, "this server does not support leaving the ring on request")
	}
	if err := a.opts.Leave(ctx); err != nil {
		return nil, wire.ErrorToStatus(err)
	}
	return &chordv1.LeaveResponse{}, nil
}

// Drain starts or stops draining; see Server.SetDraining.
func (a adminService) Drain(_ context.Context, request *chordv1.DrainRequest) (*chordv1.DrainResponse, error) {
	a.s.SetDraining(!request.GetUndo())
	return &chordv1.DrainResponse{}, nil
}
