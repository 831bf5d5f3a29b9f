package dash

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/base/platform"
	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	"github.com/chordkv/chord/node"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// seen is what is known of a process.
type seen struct {
	doctor.Process
	heard                 *chordv1.Acquaintance // what the State, but for calls, is by
	changed, nodesChanged uint64                // numbers of the last changes
	asked                 time.Time
	named                 time.Time // when a server last mentioned it
	asking                bool
	last                  uint64           // event that it has told
	past                  []eventlog.Event // from before somebody looked
	samples               []*chordv1.Sample
}

func (s *seen) lastSample() int64 {
	if len(s.samples) == 0 {
		return 0
	}
	return s.samples[len(s.samples)-1].GetAtMs()
}

// refresh takes in what the own process knows: how it is itself, what has happened there, and whom it has heard of. The
// caller holds mu.
func (c *collector) refresh() {
	events, last, _ := c.o.Witness.o.Log.After(c.own)
	for _, e := range events {
		c.keep(e)
	}
	self := c.seen[c.o.Self]
	if self == nil {
		self = &seen{Process: doctor.Process{ID: c.o.Self, State: doctor.Alive}}
		c.seen[c.o.Self] = self
		self.past, _, _ = c.o.Witness.o.Log.After(0)
	}
	if now := time.Now(); len(events) > 0 || now.Sub(self.asked) >= askAgain {
		self.asked, c.own = now, last
		answer := c.o.Witness.Observe(&chordv1.ObserveRequest{After: last, SamplesAfterMs: self.lastSample(), Everybody: true})
		broken := self.Links
		self.Zone = c.o.Zone
		c.take(self, answer)
		c.askRepaired(broken, self.Links)
		for _, a := range answer.GetKnown() {
			c.hear(a, true)
		}
		c.forget(answer.GetKnown())
	}
}

// askRepaired moves the servers whose links have been repaired to the front of the queue. A server that does not
// respond is otherwise asked only rarely. The caller holds mu.
func (c *collector) askRepaired(before, after []doctor.Link) {
	for _, l := range before {
		if slices.ContainsFunc(after, func(still doctor.Link) bool { return still.Peer == l.Peer }) {
			continue
		}
		for _, s := range c.seen {
			if s.Addr == l.Peer {
				s.asked = time.Time{}
			}
		}
	}
}

// hear takes in what is said of a process. What the own one has heard itself counts for more than what others have. The
// caller holds mu.
func (c *collector) hear(a *chordv1.Acquaintance, own bool) {
	id := idOf(a.GetProcess())
	if len(a.GetProcess()) != len(node.Identity{}.Process) || id == c.o.Self {
		return
	}
	s := c.seen[id]
	if s != nil {
		s.named = time.Now()
	}
	if s != nil && (!own || s.heard == a) || s == nil && a.GetState() != string(eventlog.Alive) && c.longAgo(doctor.Time(a.GetSinceMs())) {
		return
	}
	if s == nil {
		s = &seen{named: time.Now(), Process: doctor.Process{ID: id, FreeBytesHourAgo: -1, Troubles: []doctor.Trouble{}}}
		c.seen[id] = s
	}
	s.heard = a
	s.Addr, s.Zone, s.State, s.Since = a.GetAddr(), a.GetZone(), doctor.State(a.GetState()), doctor.Time(a.GetSinceMs())
	s.Run, s.SinceUnknown = runOf(a), false
	if s.Version == "" {
		s.Version, s.Incarnation = a.GetVersion(), a.GetIncarnation()
	}
	if s.State != doctor.Alive || s.Nodes == nil { // where it was, or will be
		identity := node.Identity{Process: [16]byte(a.GetProcess()), VNodes: int(min(a.GetVnodes(), maxNodes))}
		s.Nodes = make([]doctor.Node, identity.VNodes)
		for i := range s.Nodes {
			s.Nodes[i].ID = identity.Node(i).String()
		}
		sortNodes(s.Nodes)
		s.nodesChanged = c.change + 1
	}
	c.changed(s)
}

// maxNodes is how many nodes a process can have.
const maxNodes = 1024

// forget drops those of whom the own process does not know any more, and nobody else has told lately. The caller holds
// mu.
func (c *collector) forget(known []*chordv1.Acquaintance) {
	if c.walks() {
		return // nobody is known by gossip
	}
	for id, s := range c.seen {
		if id == c.o.Self || slices.ContainsFunc(known, func(a *chordv1.Acquaintance) bool { return idOf(a.GetProcess()) == id }) {
			continue
		}
		replaced := slices.ContainsFunc(known, func(a *chordv1.Acquaintance) bool {
			return a.GetAddr() == s.Addr && a.GetState() == string(eventlog.Alive)
		})
		if replaced || s.State == doctor.Alive || c.obsolete(s) {
			c.drop(id)
		}
	}
}

// take takes in what a process has said of itself. The caller holds mu.
func (c *collector) take(s *seen, answer *chordv1.ObserveResponse) {
	nodes := s.Nodes
	describe(&s.Process, answer)
	s.Seen, s.Error, s.Hangs, s.Absent = doctor.TimeOf(time.Now()), "", false, false
	s.Since = cmp.Or(s.Since, s.Started)
	if !slices.Equal(nodes, s.Nodes) {
		s.nodesChanged = c.change + 1
	}
	s.samples = append(s.samples, answer.GetSamples()...)
	s.samples = slices.Delete(s.samples, 0, max(0, len(s.samples)-int(samplesFor/samplesEvery)))
	c.changed(s)
	if c.walks() {
		for _, addr := range namedBy(&s.Process) {
			c.meet(addr)
		}
	}
}

// askNext asks the process whose turn it is, if there is one. The caller holds mu.
func (c *collector) askNext(calls *sync.WaitGroup) {
	now := time.Now()
	var next *seen
	var waits time.Duration
	for id, s := range c.seen {
		wait := now.Sub(s.asked)
		if id == c.o.Self || s.asking || wait < askAgain || s.State == doctor.Left || s.State != doctor.Alive && wait < 10*askAgain {
			continue
		}
		wait = min(wait, time.Hour) // or the multiplication overflows for a server that is to be asked at once
		lagging := s.Replication != nil && len(s.Replication.Behind) > 0
		if s.Error != "" || lagging || s.Repair.Behind+s.Repair.Comparing > 0 || len(s.Troubles) > 0 {
			wait *= 4
		}
		if next == nil || wait > waits {
			next, waits = s, wait
		}
	}
	if next == nil {
		return
	}
	next.asked, next.asking = now, true
	request, addr := &chordv1.ObserveRequest{After: next.last, SamplesAfterMs: next.lastSample()}, next.Addr
	request.Detail = next.Seen > 0 && next.Links == nil // an older version reports its successors only on request
	if next.Gossip == nil {
		request.Inventory = &chordv1.InventoryRequest{} // without gossip, only the inventory names the zone
	}
	calls.Go(func() {
		ctx, cancel := context.WithTimeout(c.ctx, askTimeout)
		defer cancel()
		answer, err := c.o.Ask(ctx, addr, request)
		var there presence
		if err != nil && c.ctx.Err() == nil {
			there = knock(c.ctx, addr)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		next.asking = false
		c.answered(next, answer, err, there)
	})
}

// presence is what is at the address of a process that does not answer.
type presence uint8

const (
	unclear presence = iota
	mute             // its port takes connections, on which nothing is said
	talking          // whoever listens there answers something
	nobody           // the machine says that nobody listens
)

// greeting is how HTTP/2 begins, with empty settings. A process answers it with its own, or refuses plaintext.
const greeting = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"

// knock connects to addr to distinguish a hung server from one that is not running, and both from a network partition.
func knock(ctx context.Context, addr string) presence {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := network.Dial(ctx, "tcp", addr)
	switch {
	case err == nil:
		defer conn.Close()
		return greet(ctx, conn)
	case errors.Is(err, platform.ECONNREFUSED):
		return nobody
	}
	return unclear
}

// greet reports whether the other end of conn reacts to the greeting before ctx ends.
func greet(ctx context.Context, conn net.Conn) presence {
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	_, _ = conn.Write([]byte(greeting)) // if this fails, so does the read
	if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		return mute
	}
	return talking
}

// Reasons to reject a server's response.
var (
	errOther    = errors.New("a different server now responds at this address")
	errNonsense = errors.New("the server reported a metric that is NaN or infinite")
)

// finite reports whether JSON has a form for what a process has said.
func finite(answer *chordv1.ObserveResponse) bool {
	var sum float64 // of absolute values, so that none makes up for another
	for _, s := range answer.GetSamples() {
		for _, x := range []float64{s.Reads, s.Writes, s.Errors, s.P50Ms, s.P99Ms, s.RepairedBytes} {
			sum += math.Abs(x)
		}
	}
	for _, n := range answer.GetStatus().GetNodes() {
		sum += math.Abs(n.GetShare())
	}
	r := answer.GetStatus().GetReplication()
	sum += math.Abs(r.GetOutgoingShare()) + math.Abs(r.GetIncomingShare()) + math.Abs(r.GetOwnerlessShare())
	for _, l := range r.GetBehind() {
		sum += math.Abs(l.GetShare())
	}
	return !math.IsNaN(sum) && !math.IsInf(sum, 0)
}

// answered takes in what a process has said, or that it did not. The caller holds mu.
func (c *collector) answered(s *seen, answer *chordv1.ObserveResponse, err error, there presence) {
	id := idOf(answer.GetStatus().GetProcess())
	switch {
	case err == nil && !finite(answer):
		err = errNonsense
	case err == nil && s.ID == s.Addr: // so far only its address was known
		delete(c.seen, s.ID)
		if c.seen[id] != nil {
			return
		}
		s.ID = id
		c.seen[id] = s
	case err == nil && id != s.ID:
		err = errOther
	}
	if err != nil {
		silent(&s.Process, err, there, !c.walks())
		c.changed(s)
		return
	}
	if s.State == doctor.Dead || s.State == doctor.Unknown { // who has said that it stops may take its time
		s.State, s.Since = doctor.Alive, doctor.TimeOf(time.Now())
	}
	c.take(s, answer)
	for _, a := range answer.GetKnown() {
		c.hear(a, false)
	}
	first := s.last == 0
	for _, m := range answer.GetEvents() {
		e := eventFromProto(s.ID, m)
		s.last = m.GetSeq()
		switch {
		case e.Kind.Hearsay() && !c.walks(): // the local server has received the same event
		case first && e.At < c.began.UnixMilli(): // open pages must get later events, such as a new server's join
			s.past = append(s.past, e)
		default:
			c.keep(e)
		}
	}
	s.last = max(s.last, 1)
}

// keep hands an event on to the streams. The caller holds mu.
func (c *collector) keep(e eventlog.Event) {
	c.log.Keep(e)
	c.stirred = c.stirred || e.Kind == eventlog.Neighbors
}
