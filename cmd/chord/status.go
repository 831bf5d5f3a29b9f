package main

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/observe/dash"
	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

func newStatus(a *app) *cobra.Command {
	var check bool
	cmd := &cobra.Command{
		Use:        "status",
		Short:      "Show one server's health, storage and virtual nodes",
		SuggestFor: []string{"info", "stats"},
		Long: `Show the identity, health, storage and virtual nodes (vnodes) of the server at --server or --admin.

A virtual node is one of the server's positions on the ring. Each is listed with its share of the
key space, the IDs of its neighbors, the size of its finger table (its routing shortcuts), and
whether its replicas are in sync. To see which server an ID belongs to, run "chord ring". To see a
finger table, run "chord fingers".

A line that starts with "behind" names a replica that is not in sync, with its progress and the time
left. These lines cover the server itself, and the replicas of the keys that it owns. To check the
whole ring, run "chord doctor".

With --check, the server also asks its peers whether all its replica sets are in sync. Exit code 0
then means that the next server of a rolling restart may be stopped.`,
		Example: `  chord status
  chord status --server 10.0.0.3:7400
  chord status --check -q || echo unhealthy`,
		Args: cli.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.status(cmd.Context(), check) },
	}
	cmd.Flags().BoolVar(&check, "check", false, "exit with code 9 if the server is unhealthy or its replicas are not in sync")
	return cmd
}

func (a *app) status(ctx context.Context, check bool) error {
	return a.withAdmin(ctx, func(ctx context.Context, c adminConn) (err error) {
		s := c.status
		if check || s.GetReplication() != nil {
			s, err = call(ctx, c, a.command, a.globals.timeout, c.Status, &chordv1.StatusRequest{CheckReplicas: check, AskOwners: true})
			if err != nil {
				return err
			}
		}
		if check {
			s.Unsettled = cmp.Or(s.GetUnsettled(), ownRangesText(s))
		}
		switch {
		case a.JSON():
			err = a.PrintJSON(statusResult(s))
		case !check || !a.Quiet: // of a quiet check the exit code says all
			a.printStatus(s)
		}
		if err == nil && check && len(unhealthy(s)) > 0 {
			return errSilent{cli.ExitUnhealthy}
		}
		return err
	})
}

// unhealthy lists why a process does not do all of its work.
func unhealthy(s *chordv1.StatusResponse) (why []string) {
	offline := dash.OfflineOf(s.GetOffline())
	if text := doctor.DescribeOffline(offline); offline.Error != "" {
		why = append(why, text+": "+offline.Error)
	} else if text != "" {
		why = append(why, text)
	}
	if !s.GetReady() {
		why = append(why, "not ready: "+cmp.Or(s.GetOutside(), "the server has not joined the ring, or is leaving it"))
	}
	if s.GetDraining() {
		why = append(why, "draining: rejecting clients")
	}
	if s.GetRestoring() {
		why = append(why, "rejecting clients: the ring is being restored from a snapshot")
	}
	if s.GetStoreError() != "" {
		why = append(why, "rejecting writes: "+s.GetStoreError())
	}
	if s.GetShortOfCpu() {
		why = append(why, "its keys are handed off to other servers: it is short of CPU")
	}
	if s.GetSlowStore() != "" {
		why = append(why, "handing off its keys if other servers can take them: "+s.GetSlowStore())
	}
	if s.GetClockError() != "" {
		why = append(why, "rejecting writes: "+s.GetClockError())
	}
	if closed := s.GetClosed(); len(closed) > 0 {
		why = append(why, closedText(closed, offline.Active))
	}
	if share := s.GetReplication().GetOwnerlessShare(); share > 0 {
		why = append(why, fmt.Sprintf("%.1f%% of all keys are unavailable until this server has finished an election or a copy", 100*share))
	}
	for _, n := range s.GetNodes() {
		if !n.GetServing() && !offline.Active {
			why = append(why, "virtual node "+refOfWire(n.GetSelf()).ID.Short()+" has not joined the ring yet")
		}
	}
	unsettled := cmp.Or(s.GetUnsettled(), strings.Join(catchingUp(s), ", "))
	if len(why) == 0 && unsettled != "" { // otherwise it repeats a problem above, or follows from it
		why = append(why, "not in sync: "+unsettled)
	}
	for i := range why { // several errors in one have a line each
		why[i] = strings.ReplaceAll(why[i], "\n", ", ")
	}
	return why
}

// ownRangesText says why the replicas of the server's own key ranges are not in sync, or returns "". Older servers
// report nothing else about their replica sets.
func ownRangesText(s *chordv1.StatusResponse) string {
	switch {
	case s.GetAlone():
		return ""
	case slices.ContainsFunc(s.GetNodes(), func(n *chordv1.NodeStatus) bool { return !n.GetSettled() }):
		return "the replicas of the server's key ranges are being repaired"
	case s.GetRepair().GetHeld() > 0:
		return "a replica is down, and the server is waiting for it to return"
	}
	return ""
}

// closedText says what share of the keys has no quorum, and which servers are missing.
func closedText(closed []*chordv1.ClosedArc, offline bool) string {
	share, missed := 0.0, []string{}
	for _, c := range closed {
		share += arcOfWire(c.GetArc()).Share()
		missed = append(missed, c.GetMissed()...)
	}
	if offline { // the keys are available, and the missing servers have been named
		return fmt.Sprintf("%.1f%% of all keys have no quorum", 100*share)
	}
	slices.Sort(missed)
	text := fmt.Sprintf("%.1f%% of all keys are unavailable", 100*share)
	if missed = slices.Compact(missed); len(missed) > 0 {
		text += " (no quorum); missing: " + strings.Join(missed, ", ")
	}
	return text
}

func arcOfWire(m *chordv1.Arc) (arc ring.Arc) {
	copy(arc.After[:], m.GetAfter())
	copy(arc.Through[:], m.GetThrough())
	return arc
}

func (a *app) printStatus(s *chordv1.StatusResponse) {
	st := a.StyleFor(a.StdoutTTY)
	tw := a.Page().Columns()
	row := func(name, format string, args ...any) {
		fmt.Fprintf(tw, "%s\t%s\n", name, fmt.Sprintf(format, args...))
	}
	row("server", "%s at %s", hex.EncodeToString(s.GetProcess()), s.GetAddr())
	row("cluster", "%s", hex.EncodeToString(s.GetCluster()))
	row("version", "%s, incarnation %d, up %s", s.GetVersion(), s.GetIncarnation(), uptime(s.GetStartedMs()))
	row("health", "%s", healthText(st, append(unhealthy(s), degraded(s)...)))
	row("replicas", "%s", replicationText(s))
	row("store", "%s", storeText(s))
	if s.GetTombstones().GetCount() > 0 {
		row("tombstones", "%s", tombstoneText(s))
	}
	if off := time.Duration(s.GetClockOffMs()) * time.Millisecond; off != 0 {
		row("clock", "%s", st.Red(fmt.Sprintf("off by %v, so the server uses its peers' time; synchronize it with NTP", off)))
	}
	if s.GetEvict() != "" {
		row("evict", "%s", doctor.EvictText(s.GetEvict()))
	}
	row("repair", "%s", repairText(s))
	for _, l := range replicationOf(s).Behind {
		row("behind", "%s: %s", l.Addr, doctor.DescribeLag(l))
	}
	if s.GetCheck() != nil {
		row("checks", "%s", selfCheckText(st, s.GetCheck()))
	}
	row("gossip", "%s", gossipText(s.GetGossip()))
	tw.Flush()
	fmt.Fprintln(a.Page())
	fmt.Fprintln(tw, "vnode\tshare\tpredecessor\tsuccessor\tfingers\tserving\tin sync")
	for _, n := range s.GetNodes() {
		pred, succ := refOfWire(n.GetPredecessor()), ring.Ref{}
		if succs := refsOfWire(n.GetSuccessors()); len(succs) > 0 {
			succ = succs[0]
		}
		fmt.Fprintf(tw, "%s\t%.2f%%\t%s\t%s\t%d\t%s\t%s\n", refOfWire(n.GetSelf()).ID.Short(), 100*n.GetShare(), shortID(pred), shortID(succ),
			len(n.GetFingers()), yesNo(n.GetServing() && !n.GetUnowned()), yesNo(n.GetSettled() && !n.GetDegraded()))
	}
	tw.Flush()
}

func healthText(st cli.Style, why []string) string {
	if len(why) == 0 {
		return st.Green("ok")
	}
	return st.Red(strings.Join(why, "; "))
}

func replicationText(s *chordv1.StatusResponse) string {
	text := fmt.Sprintf("%d per key, write quorum %d, read quorum %d", s.GetReplicas(), s.GetWriteQuorum(), s.GetReadQuorum())
	if means := doctor.SmallQuorums(int(s.GetReplicas()), int(s.GetWriteQuorum()), int(s.GetReadQuorum())); means != "" {
		text += "; a quorum is not a majority, so " + means
	}
	if s.GetAlone() && s.GetReplicas() > 1 {
		return "1 per key, because this is the only server; configured: " + text
	}
	if hasGuests(s) { // gossip does not count them
		return text
	}
	if g := s.GetGossip(); underReplicated(g, s.GetReplicas()) {
		return fmt.Sprintf("%s; only %d available until a server returns or joins", text, members(g))
	}
	if n := members(s.GetGossip()); n > 1 && n < s.GetReplicas() {
		return fmt.Sprintf("%d per key, one on each server; configured: %s", n, text)
	}
	return text
}

func storeText(s *chordv1.StatusResponse) string {
	parts := []string{s.GetStore()}
	if s.GetRecords() >= 0 {
		parts = append(parts, cli.Plural(s.GetRecords(), "record"))
	}
	if s.GetDiskBytes() > 0 || s.GetFreeBytes() > 0 {
		parts = append(parts, bytesText(s.GetDiskBytes())+" on disk", bytesText(s.GetFreeBytes())+" free")
	}
	if s.GetMemoryLimit() > 0 {
		parts = append(parts, bytesText(s.GetMemoryBytes())+" of "+bytesText(s.GetMemoryLimit()))
	}
	return strings.Join(parts, ", ")
}

// tombstoneText says how much space the tombstones take, and how long the server keeps them.
func tombstoneText(s *chordv1.StatusResponse) string {
	t := s.GetTombstones()
	size, kept := bytesText(t.GetBytes()), "forever"
	if s.GetMemoryLimit() == 0 {
		size = "about " + size + " before compression"
	}
	if t.GetGraceMs() > 0 {
		kept = "for " + (time.Duration(t.GetGraceMs()) * time.Millisecond).String()
	}
	text := fmt.Sprintf("%s (%s), kept %s", cli.Plural(t.GetCount(), "record"), size, kept)
	if t.GetGraceMs() != t.GetConfiguredGraceMs() {
		text += " because another server runs an earlier release or has a longer --tombstone-grace"
	}
	return text
}

// gossipText says how many processes are alive, by zone if there are any.
func gossipText(g *chordv1.GossipStatus) string {
	if g == nil {
		return "off"
	}
	var zones []string
	for _, z := range g.GetZones() {
		zones = append(zones, fmt.Sprintf("%d in %s", z.GetMembers(), cmp.Or(z.GetZone(), "no zone")))
	}
	text := pluralServers(int(members(g))) + " alive"
	if g.GetDead() > 0 {
		text += fmt.Sprintf(", %d down", g.GetDead())
	}
	text += ", listening on " + g.GetAddr()
	if len(zones) > 1 || g.GetZone() != "" {
		text += fmt.Sprintf("; zone %s (%s)", cmp.Or(g.GetZone(), "none"), strings.Join(zones, ", "))
	}
	return text
}

// members counts the processes that are alive.
func members(g *chordv1.GossipStatus) (alive uint32) {
	for _, z := range g.GetZones() {
		alive += z.GetMembers()
	}
	return alive
}

// hasGuests reports whether the server has a successor that accepts no connections.
func hasGuests(s *chordv1.StatusResponse) bool {
	return slices.ContainsFunc(s.GetNodes(), func(n *chordv1.NodeStatus) bool {
		return slices.ContainsFunc(n.GetSuccessors(), func(r *chordv1.Ref) bool { return network.IsGuest(r.GetAddr()) })
	})
}

// underReplicated reports whether failures have left fewer servers than a key should have replicas.
func underReplicated(g *chordv1.GossipStatus, replicas uint32) bool {
	return g.GetDead() > 0 && members(g) < replicas
}

func uptime(startedMS int64) string {
	if startedMS <= 0 {
		return "unknown"
	}
	return time.Since(time.UnixMilli(startedMS)).Round(time.Second).String()
}

func shortID(r ring.Ref) string {
	if r.IsZero() {
		return "-"
	}
	return r.ID.Short()
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// bytesText writes a number of bytes in binary units.
func bytesText(n int64) string {
	const units = "KMGTPE"
	if n < 1024 {
		return fmt.Sprintf("%d B", n)
	}
	v, u := float64(n)/1024, 0
	for v >= 1024 && u < len(units)-1 {
		v, u = v/1024, u+1
	}
	return fmt.Sprintf("%.1f %ciB", v, units[u])
}

type statusJSON struct {
	Process     string           `json:"process"`
	Cluster     string           `json:"cluster"`
	Addr        string           `json:"addr"`
	Version     string           `json:"version"`
	Incarnation uint64           `json:"incarnation"`
	Started     string           `json:"started"` // RFC 3339
	Ready       bool             `json:"ready"`
	Draining    bool             `json:"draining"`
	Problems    []string         `json:"problems"`
	Nodes       []statusNodeJSON `json:"nodes"`
	Store       string           `json:"store"`
	StoreError  string           `json:"store_error,omitempty"`
	SlowStore   string           `json:"slow_store,omitempty"`
	ShortOfCPU  bool             `json:"short_of_cpu,omitempty"`
	ClockError  string           `json:"clock_error,omitempty"`
	ClockOffMS  int64            `json:"clock_off_ms,omitempty"` // how far the clock of its machine is ahead of the time that it goes by
	Evict       string           `json:"evict,omitempty"`
	Records     int64            `json:"records"` // -1 if unknown
	DiskBytes   int64            `json:"disk_bytes"`
	FreeBytes   int64            `json:"free_bytes"`
	MemoryBytes int64            `json:"memory_bytes"`
	MemoryLimit int64            `json:"memory_limit"`    // 0 on disk
	Alone       bool             `json:"alone,omitempty"` // nobody else keeps any keys
	Closed      []closedJSON     `json:"closed"`          // stretches of its nodes' arcs whose keys nobody can serve by quorum
	Replicas    uint32           `json:"replicas"`
	WriteQuorum uint32           `json:"write_quorum"`
	ReadQuorum  uint32           `json:"read_quorum"`
	Repair      repairJSON       `json:"repair"`
	Gossip      *gossipJSON      `json:"gossip"`               // null without gossip
	Check       *checkJSON       `json:"check,omitempty"`      // earlier versions have none
	Tombstones  *tombstonesJSON  `json:"tombstones,omitempty"` // earlier versions have none

	Replication *replicationJSON `json:"replication,omitempty"` // earlier versions have none
	Degraded    []string         `json:"degraded,omitempty"`    // missing replicas, which do not fail --check

	Offline       bool  `json:"offline,omitempty"`        // the peer works offline
	OfflineWrites int64 `json:"offline_writes,omitempty"` // records that it has yet to replay
}

type tombstonesJSON struct {
	Count   int64 `json:"count"`
	Bytes   int64 `json:"bytes"`    // on disk, an estimate before compression
	GraceMS int64 `json:"grace_ms"` // in effect; 0 if tombstones are kept forever
}

type closedJSON struct {
	After   string   `json:"after"`
	Through string   `json:"through"`
	Share   float64  `json:"share"`   // of the ring
	Keep    []string `json:"keep"`    // processes that keep the keys; none: nobody who was asked knows
	Missed  []string `json:"missed"`  // of these
	Records int64    `json:"records"` // that the process has of these keys
	Error   string   `json:"error"`
}

func closedResult(closed []*chordv1.ClosedArc) []closedJSON {
	out := []closedJSON{}
	for _, c := range closed {
		out = append(out, closedJSON{
			After: hex.EncodeToString(c.GetArc().GetAfter()), Through: hex.EncodeToString(c.GetArc().GetThrough()), Share: arcOfWire(c.GetArc()).Share(),
			Keep: append([]string{}, c.GetKeep()...), Missed: append([]string{}, c.GetMissed()...), Records: c.GetRecords(), Error: c.GetError(),
		})
	}
	return out
}

type gossipJSON struct {
	Addr    string            `json:"addr"`
	Zone    string            `json:"zone"`
	Members uint32            `json:"members"` // that are alive, itself among them
	Zones   map[string]uint32 `json:"zones"`   // the same by zone; "" for those without

	Dead uint32 `json:"dead"` // that do not answer, or have stopped and may come back

	Minority bool `json:"minority"` // as in the first release: some keys are closed
}

type statusNodeJSON struct {
	refJSON
	Share       float64   `json:"share"`
	Predecessor refJSON   `json:"predecessor"`
	Successors  []refJSON `json:"successors"`
	Fingers     []refJSON `json:"fingers"`
	Group       []refJSON `json:"group"`
	Serving     bool      `json:"serving"`
	Settled     bool      `json:"settled"`
	Degraded    bool      `json:"degraded,omitempty"`
}

func statusResult(s *chordv1.StatusResponse) statusJSON {
	out := statusJSON{
		Process: hex.EncodeToString(s.GetProcess()), Cluster: hex.EncodeToString(s.GetCluster()), Addr: s.GetAddr(),
		Version: s.GetVersion(), Incarnation: s.GetIncarnation(), Started: time.UnixMilli(s.GetStartedMs()).UTC().Format(time.RFC3339),
		Ready: s.GetReady(), Draining: s.GetDraining(), Problems: append([]string{}, unhealthy(s)...), Nodes: []statusNodeJSON{},
		Store: s.GetStore(), StoreError: s.GetStoreError(), SlowStore: s.GetSlowStore(), ShortOfCPU: s.GetShortOfCpu(),
		ClockError: s.GetClockError(), ClockOffMS: s.GetClockOffMs(), Records: s.GetRecords(), DiskBytes: s.GetDiskBytes(), FreeBytes: s.GetFreeBytes(),
		MemoryBytes: s.GetMemoryBytes(), MemoryLimit: s.GetMemoryLimit(), Evict: s.GetEvict(),
		Alone: s.GetAlone(), Replicas: s.GetReplicas(), WriteQuorum: s.GetWriteQuorum(), ReadQuorum: s.GetReadQuorum(), Gossip: gossipResult(s.GetGossip()),
		Repair: repairResult(s.GetRepair()), Closed: closedResult(s.GetClosed()), Check: checkResult(s.GetCheck()),
		Replication: replicationResult(s), Degraded: degraded(s),
		Offline: s.GetOffline().GetActive(), OfflineWrites: s.GetOffline().GetWaiting(),
	}
	if t := s.GetTombstones(); t != nil {
		out.Tombstones = &tombstonesJSON{Count: t.GetCount(), Bytes: t.GetBytes(), GraceMS: t.GetGraceMs()}
	}
	for _, n := range s.GetNodes() {
		out.Nodes = append(out.Nodes, statusNodeJSON{
			refJSON: refOf(refOfWire(n.GetSelf())), Share: n.GetShare(), Predecessor: refOf(refOfWire(n.GetPredecessor())),
			Successors: refsOf(refsOfWire(n.GetSuccessors())), Fingers: refsOf(refsOfWire(n.GetFingers())),
			Group: refsOf(refsOfWire(n.GetGroup())), Serving: n.GetServing(), Settled: n.GetSettled(), Degraded: n.GetDegraded(),
		})
	}
	return out
}

func gossipResult(g *chordv1.GossipStatus) *gossipJSON {
	if g == nil {
		return nil
	}
	out := &gossipJSON{
		Addr: g.GetAddr(), Zone: g.GetZone(), Members: members(g), Zones: map[string]uint32{}, Dead: g.GetDead(), Minority: g.GetMinority(),
	}
	for _, z := range g.GetZones() {
		out.Zones[z.GetZone()] = z.GetMembers()
	}
	return out
}
