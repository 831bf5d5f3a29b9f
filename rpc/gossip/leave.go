package gossip

import (
	"encoding/hex"
	"errors"
	"maps"
	"time"

	"github.com/hashicorp/memberlist"
)

// A server that shuts down sends a leave notice directly to every member, because gossip would spread the news only
// after the server has exited. memberlist's own leave message is not enough: it looks like a failure to a member that
// receives nothing else, and it does not say whether the server may return. Each recipient gossips the notice on, to
// members that the server did not know.

const (
	// leaveGrace is how long after its leave notice a server may still answer probes. A later answer shows that the notice
	// was forged.
	leaveGrace = 10 * time.Second
	// maxDepartures limits the remembered leave notices. At the limit all are dropped, because they matter only until
	// every member has received them.
	maxDepartures = 4096
	// departureFor is how long a leave notice is remembered. By then, the probes have found the server dead as well.
	departureFor = 10 * time.Minute
)

// leaveNotice is the broadcast that announces a shutdown.
type leaveNotice struct {
	name string
	text []byte // the process id, and the metadata that says that it stops
}

var _ memberlist.NamedBroadcast = leaveNotice{}

// leaveNoticeOf returns the leave notice of a member.
func leaveNoticeOf(m Member) (leaveNotice, error) {
	meta, err := m.meta()
	return leaveNotice{m.name(), append(m.Identity.Process[:len(m.Identity.Process):len(m.Identity.Process)], meta...)}, err
}

// readLeaveNotice returns the member that an untrusted leave notice names.
func readLeaveNotice(text []byte) (Member, error) {
	id := len(Member{}.Identity.Process)
	if len(text) < id {
		return Member{}, errLeaveNotice
	}
	m, err := memberOf(&memberlist.Node{Name: hex.EncodeToString(text[:id]), Meta: text[id:]})
	if err == nil && !m.Stops {
		err = errLeaveNotice
	}
	return m, err
}

var errLeaveNotice = errors.New("the message is not a valid announcement that a server is leaving")

// Name implements memberlist.NamedBroadcast.
func (f leaveNotice) Name() string { return f.name }

// Message implements memberlist.Broadcast.
func (f leaveNotice) Message() []byte { return f.text }

// Invalidates implements memberlist.Broadcast.
func (f leaveNotice) Invalidates(b memberlist.Broadcast) bool {
	other, ok := b.(leaveNotice)
	return ok && other.name == f.name
}

// Finished implements memberlist.Broadcast.
func (f leaveNotice) Finished() {}

// departure records a leave notice, so that stale gossip about the member can be ignored.
type departure struct {
	incarnation uint64
	left        bool
	at          time.Time
}

// NotifyMsg implements memberlist.Delegate. Leave notices are the only user messages.
func (w *watch) NotifyMsg(text []byte) {
	if m, err := readLeaveNotice(text); err == nil {
		w.depart(m)
	}
}

// GetBroadcasts implements memberlist.Delegate.
func (w *watch) GetBroadcasts(overhead, limit int) [][]byte {
	return w.leaveNotices.GetBroadcasts(overhead, limit)
}

// depart records that a member is shutting down, and gossips that on if it is news, even if the member was considered
// dead.
func (w *watch) depart(m Member) {
	if f, err := leaveNoticeOf(m); err == nil && w.departs(m) {
		w.leaveNotices.QueueBroadcast(f)
	}
}

// departs is depart without passing on; it reports whether it is news.
func (w *watch) departs(m Member) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	name, run := m.name(), m.Identity.Incarnation
	if d, gone := w.departures[name]; gone && (run < d.incarnation || run == d.incarnation && (d.left || !m.Left)) {
		return false
	}
	if now, known := w.alive[name]; known && now.Identity.Incarnation > run {
		return false // it is back already
	}
	delete(w.alive, name)
	if name == w.self {
		return false
	}
	maps.DeleteFunc(w.departures, func(_ string, d departure) bool { return time.Since(d.at) > departureFor })
	if len(w.departures) >= maxDepartures {
		clear(w.departures)
	}
	w.departures[name] = departure{run, m.Left, time.Now()}
	w.changed(change{m, left}, &w.counts.Left)
	return true
}

// stale reports whether a member that is said to be alive has said since that it stops; the caller holds mu.
func (w *watch) stale(m Member) bool {
	d, gone := w.departures[m.name()]
	return gone && m.Identity.Incarnation <= d.incarnation
}

// contradicts reports whether a probe response shows that a leave notice was forged. The caller holds mu.
func (w *watch) contradicts(m Member) bool {
	return w.stale(m) && !m.Stops && time.Since(w.departures[m.name()].at) > leaveGrace
}
