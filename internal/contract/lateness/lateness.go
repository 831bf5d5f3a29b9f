package lateness

import (
	"time"

	"github.com/chordkv/chord/node/kv"
)

// MaxGrace limits the grace for which a server asks, so that a server that hangs under overload is still replaced.
const MaxGrace = 8 * time.Second

// CrowdGrace is the grace while a dozen peers run late and several of them need MaxGrace, which then no longer tells
// how late they are. Each false verdict costs new connections, and their handshakes would keep such a ring overloaded
// for good. It is the limit of Signal.Grace.
const CrowdGrace = 4 * MaxGrace

// MinWarning is the shortest grace of which a server tells its peers, and from which it backs off.
const MinWarning = 250 * time.Millisecond

// AnyPeer is the argument of Signal.Grace for a peer whose address is unknown.
const AnyPeer = "*"

// minPause is the shortest delay of a timer that indicates a pause of an otherwise punctual process.
const minPause = 250 * time.Millisecond

// Signal says how late a server and its peers run. Its methods are safe for concurrent use, and never block.
type Signal interface {
	// Grace returns how much longer than usual a healthy peer may take to respond, because this server, the peer or
	// several other peers run late. If the address is empty, only this server counts.
	Grace(peer string) time.Duration
	// Hear records the grace for which a peer has asked, or that a slow attempt to connect to it needs.
	Hear(peer string, grace time.Duration)
	// Widespread reports whether several peers run late, so that the servers probably share overloaded processors.
	Widespread() bool
	// CPU describes this server's recent access to its processors.
	CPU() kv.CPU
}

// Severe reports whether several servers run so late that work which only diagnoses a fault must wait. Widespread alone
// is no reason for that, because it can last for as long as a ring is busy.
func Severe(s Signal) bool { return s.Widespread() && s.Grace(AnyPeer) >= MaxGrace/4 }

// SevereGrace returns the grace while lateness is Severe, and otherwise 0. Retry loops add it to their pauses, because
// their attempts would fail and keep the ring overloaded.
func SevereGrace(s Signal) time.Duration {
	if !Severe(s) {
		return 0
	}
	return s.Grace(AnyPeer)
}

// Unmeasured is the Signal of simulated servers, and of servers that an application assembles itself.
type Unmeasured struct{}

// Grace implements Signal.
func (Unmeasured) Grace(string) time.Duration { return 0 }

// Hear implements Signal.
func (Unmeasured) Hear(string, time.Duration) {}

// Widespread implements Signal.
func (Unmeasured) Widespread() bool { return false }

// CPU implements Signal.
func (Unmeasured) CPU() kv.CPU { return kv.CPU{} }

// Paused reports whether a timer was later than the known load explains. grace is the value from when the timer was
// set. A fixed threshold would keep an overloaded server from ever detecting a failure.
func Paused(late, grace time.Duration) bool { return late >= minPause+grace }

// Wait is one wait for a peer's response.
type Wait struct {
	// Timeout includes the grace.
	Timeout time.Duration

	signal Signal
	peer   string
	grace  time.Duration
}

// Begin starts a wait that has the given timeout on idle machines.
func Begin(s Signal, peer string, timeout time.Duration) Wait {
	grace := s.Grace(peer)
	return Wait{Timeout: timeout + grace, signal: s, peer: peer, grace: grace}
}

// Conclusive reports whether a wait that has timed out after the given time counts against the peer. It does not if
// this process was paused, or if the load has risen sharply in the meantime. The caller should then wait again.
func (w Wait) Conclusive(took time.Duration) bool {
	surged := w.signal.Grace(w.peer) > 2*w.grace+minPause
	return !surged && !Paused(took-w.Timeout, w.grace)
}
