package dash

import (
	"cmp"
	"encoding/hex"
	"slices"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/contract/replication"
	"github.com/chordkv/chord/internal/host/losses"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/ring"
)

// idOf writes an id of the wire as the API has it.
func idOf(b []byte) string { return hex.EncodeToString(b) }

// wireID is the reverse of idOf; what is written wrongly is none.
func wireID(s string) []byte {
	b, _ := hex.DecodeString(s)
	return b
}

func eventToProto(e eventlog.Event) *chordv1.Happening {
	return &chordv1.Happening{
		Seq: e.Seq, AtMs: e.At, Kind: string(e.Kind), Node: wireID(e.Node), Peer: wireID(e.Peer), Addr: e.Addr, Process: wireID(e.Whom), Zone: e.Zone,
		Predecessor: wireID(e.Pred), Successor: wireID(e.Succ), Error: e.Error, Ms: e.HeldMS + e.TookMS + e.AheadMS, // a kind has one of them
		Sent: e.Sent, Received: e.Received, Bytes: e.Bytes, Records: e.Records, Missed: e.Missed,
	}
}

// eventFromProto reads what a process has told.
func eventFromProto(process string, m *chordv1.Happening) eventlog.Event {
	e := eventlog.Event{
		Seq: m.GetSeq(), At: m.GetAtMs(), Process: process, Kind: eventlog.Kind(m.GetKind()), Node: idOf(m.GetNode()), Peer: idOf(m.GetPeer()), Addr: m.GetAddr(),
		Whom: idOf(m.GetProcess()), Zone: m.GetZone(), Pred: idOf(m.GetPredecessor()), Succ: idOf(m.GetSuccessor()), Error: m.GetError(),
		Sent: max(0, m.GetSent()), Received: max(0, m.GetReceived()), // flows divides by their sum
		Bytes: m.GetBytes(), Records: m.GetRecords(), Missed: m.GetMissed(),
	}
	switch e.Kind {
	case eventlog.Held:
		e.HeldMS = m.GetMs()
	case eventlog.Settled, eventlog.Owned, eventlog.Opened:
		e.TookMS = m.GetMs()
	case eventlog.Clock:
		e.AheadMS = m.GetMs()
	}
	return e
}

// OfflineOf converts a server's status, which may be nil.
func OfflineOf(m *chordv1.OfflineStatus) doctor.Offline {
	return doctor.Offline{Active: m.GetActive(), Waiting: m.GetWaiting(), Missing: m.GetMissing(), Error: m.GetError(), Disconnected: m.GetDisconnected()}
}

// describe sets what a process has said of itself.
func describe(p *doctor.Process, m *chordv1.ObserveResponse) {
	s := m.GetStatus()
	p.ID, p.Addr = idOf(s.GetProcess()), s.GetAddr()
	p.Version, p.Incarnation, p.Started = s.GetVersion(), s.GetIncarnation(), doctor.Time(s.GetStartedMs())
	p.Ready, p.Draining, p.Restoring, p.Alone = s.GetReady(), s.GetDraining(), s.GetRestoring(), s.GetAlone()
	p.Replicas, p.WriteQuorum, p.ReadQuorum = int(s.GetReplicas()), int(s.GetWriteQuorum()), int(s.GetReadQuorum())
	p.MaxKeyBytes, p.MaxValueBytes = int(m.GetMaxKeyBytes()), int(m.GetMaxValueBytes())
	p.Store, p.StoreError, p.SlowStore = s.GetStore(), s.GetStoreError(), s.GetSlowStore()
	p.ShortOfCPU = s.GetShortOfCpu()
	p.ClockError, p.ClockOffMS = s.GetClockError(), s.GetClockOffMs()
	p.Records, p.DiskBytes, p.FreeBytes, p.FreeBytesHourAgo = s.GetRecords(), s.GetDiskBytes(), s.GetFreeBytes(), m.GetFreeBytesHourAgo()
	p.MemoryBytes, p.MemoryLimit = s.GetMemoryBytes(), s.GetMemoryLimit()
	t := s.GetTombstones()
	p.Tombstones = doctor.Tombstones{Count: t.GetCount(), Bytes: t.GetBytes(), GraceMS: t.GetGraceMs(), ConfiguredGraceMS: t.GetConfiguredGraceMs()}
	p.Evict, p.Group = s.GetEvict(), int(m.GetGroup())
	p.Settings = m.GetSettings()
	p.Relays, p.RelayError = m.GetRelay().GetRelays(), m.GetRelay().GetError()
	p.Offline = OfflineOf(s.GetOffline())
	p.Gossip = nil
	if g := s.GetGossip(); g != nil {
		p.Gossip = &doctor.Gossip{}
		for _, z := range g.GetZones() {
			p.Gossip.Members += int(z.GetMembers())
		}
		p.Zone = g.GetZone()
	}
	if inventory := m.GetInventory(); inventory != nil {
		p.Zone = inventory.GetZone()
	}
	p.Check = checkOf(s.GetCheck())
	conns := m.GetConnections()
	p.Connections = doctor.Connections{Open: int(conns.GetOpen()), Limit: int(conns.GetLimit()), Refusing: conns.GetRefusing()}
	p.Load = doctor.Load{Overloaded: m.GetLoad().GetOverloaded(), Waiting: int(m.GetLoad().GetWaiting())}
	p.Forced, p.Holds, p.SetAside = nil, nil, m.GetForced().GetSetAside()
	p.Conflicts, p.Replaying, p.ReplayError = m.GetForced().GetConflicts(), m.GetForced().GetReplaying(), m.GetForced().GetReplayError()
	for _, e := range m.GetForced().GetElections() {
		if losses.IsHold(e) {
			p.Holds = append(p.Holds, doctor.Hold{ID: e.GetId(), Addr: strings.Join(e.GetMissed(), ", ")})
			continue
		}
		p.Forced = append(p.Forced, doctor.ForcedElection{
			ID: e.GetId(), At: doctor.Time(e.GetAtMs()), Share: e.GetShare(), EmptyShare: e.GetEmptyShare(), Missed: e.GetMissed(),
			Damaged: e.GetDamaged(), SalvagedShare: e.GetSalvagedShare(),
		})
	}
	p.Closed = []doctor.Closed{}
	for _, c := range s.GetClosed() {
		arc := arcFromProto(c.GetArc())
		p.Closed = append(p.Closed, doctor.Closed{
			After: arc.After.String(), Through: arc.Through.String(), Share: arc.Share(), Keep: append([]string{}, c.GetKeep()...),
			Missed: append([]string{}, c.GetMissed()...), Records: c.GetRecords(), Error: c.GetError(), Damaged: c.GetDamaged(),
		})
	}
	r := s.GetRepair()
	p.Repair = doctor.Repair{
		Behind: int(r.GetBehind()), Comparing: int(r.GetComparing()), Waiting: int(r.GetWaiting()), Held: int(r.GetHeld()), HeldMS: r.GetHeldMs(),
		Moved: r.GetMoved(), Bytes: r.GetBytes(), Left: r.GetLeft(), LeftMS: r.GetLeftMs(), Progress: doctor.Time(m.GetRepairProgressMs()),
	}
	p.Replication = ReplicationOf(s)
	p.Counts = doctor.Counts{
		Panics: m.GetPanics(), CorruptReads: m.GetCorruptReads(), TreeErrors: m.GetTreeErrors(), LostStretches: m.GetLostStretches(),
		RefusedByClock: m.GetRefusedByClock(),
	}
	p.Troubles = []doctor.Trouble{}
	for _, t := range m.GetTroubles() {
		p.Troubles = append(p.Troubles, doctor.Trouble{
			Kind: t.GetKind(), Addr: t.GetAddr(), Text: t.GetText(), Count: int(t.GetCount()), First: doctor.Time(t.GetFirstMs()), Last: doctor.Time(t.GetLastMs()),
		})
	}
	if n := len(m.GetSamples()); n > 0 { // else it is the same as before
		l := m.GetSamples()[n-1]
		p.Rates = doctor.Rates{Reads: l.GetReads(), Writes: l.GetWrites(), Errors: l.GetErrors(), P50: l.GetP50Ms(), P99: l.GetP99Ms(), RepairedBytes: l.GetRepairedBytes()}
	}
	p.Nodes = make([]doctor.Node, len(s.GetNodes()))
	for i, n := range s.GetNodes() {
		p.Nodes[i] = doctor.Node{ID: idOf(n.GetSelf().GetId()), Share: n.GetShare(), Serving: n.GetServing(), Settled: n.GetSettled(), Degraded: n.GetDegraded()}
		if next := n.GetSuccessors(); len(next) > 0 {
			p.Nodes[i].Successor = doctor.Ref{ID: idOf(next[0].GetId()), Addr: next[0].GetAddr()}
		}
	}
	sortNodes(p.Nodes)
	p.Links = linksOf(m.GetLinks(), time.Now())
}

func arcFromProto(m *chordv1.Arc) (arc ring.Arc) {
	copy(arc.After[:], m.GetAfter())
	copy(arc.Through[:], m.GetThrough())
	return arc
}

// ReplicationOf returns the state of a server's replica sets, or nil for an older version, which does not report it.
func ReplicationOf(status *chordv1.StatusResponse) *replication.Status {
	m := status.GetReplication()
	if m == nil {
		return nil
	}
	s := &replication.Status{
		SmallestSet: int(m.GetSmallestSet()), Outgoing: m.GetOutgoingShare(), Incoming: m.GetIncomingShare(), Ownerless: m.GetOwnerlessShare(),
	}
	for _, arc := range m.GetOwned() {
		s.Owned = append(s.Owned, arcFromProto(arc))
	}
	for _, l := range m.GetBehind() {
		s.Behind = append(s.Behind, replication.Lag{
			Addr: l.GetAddr(), State: replication.State(l.GetState()), Share: l.GetShare(),
			Copied: l.GetCopied(), Left: l.GetLeft(), LeftMS: l.GetLeftMs(), IdleMS: l.GetIdleMs(), Error: l.GetError(), BlockedBy: l.GetBlockedBy(),
		})
	}
	s.Behind = replication.Merge(s.Behind)
	return s
}

// linksOf returns nil for a server of an older version, which does not report its links.
func linksOf(m *chordv1.PeerLinks, now time.Time) []doctor.Link {
	if m == nil {
		return nil
	}
	links := []doctor.Link{}
	for _, l := range m.GetIndirect() {
		links = append(links, doctor.Link{
			Peer: l.GetAddr(), State: doctor.LinkState(l.GetState()), Via: l.GetVia(),
			Since: doctor.TimeOf(now) - doctor.Time(l.GetForMs()), Calling: l.GetCalling(),
		})
	}
	return links
}

// checkOf returns nil for a process of an earlier version, which does not tell.
func checkOf(m *chordv1.CheckStatus) *doctor.Check {
	if m == nil {
		return nil
	}
	c := &doctor.Check{Answers: m.GetAnswers(), Keys: m.GetKeys(), Wrong: m.GetWrong(), Missed: int(m.GetMissed()), Off: m.GetOff(), Latest: []doctor.WrongAnswer{}}
	for _, w := range m.GetLatest() {
		c.Latest = append(c.Latest, doctor.WrongAnswer{At: doctor.Time(w.GetAtMs()), Addr: w.GetAddr(), Rule: w.GetRule(), File: w.GetFile()})
	}
	return c
}

func sortNodes(nodes []doctor.Node) {
	slices.SortFunc(nodes, func(a, b doctor.Node) int { return cmp.Compare(a.ID, b.ID) })
}

func byAddr(a, b doctor.Process) int {
	return cmp.Or(cmp.Compare(a.Addr, b.Addr), cmp.Compare(a.ID, b.ID))
}
