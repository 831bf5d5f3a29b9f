package host

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/internal/observe/doctor"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// otherRingAge is how long a contact is reported. A server retries a missing peer several times in that period.
	otherRingAge = 5 * time.Minute
	// maxOtherRing limits the addresses that are remembered, because callers choose them.
	maxOtherRing = 16
)

// otherRing remembers the contacts that were refused because the peer belongs to another ring. They are the only sign
// that a server has lost its data directory and created a second ring. The zero value is ready for use.
type otherRing struct {
	// suspect, if set, reports whether this server may be the second ring. Contacts do not expire meanwhile, because
	// servers that find another ring at a seed exit, and never call again.
	suspect func() bool

	mu       sync.Mutex
	contacts map[string]refusedContact // by the peer's address
}

type refusedContact struct {
	kind        string
	count       uint32
	first, last time.Time
}

// calledBy records a call from another ring.
func (o *otherRing) calledBy(addr string) { o.note(doctor.CalledByOtherRing, addr) }

// reached records a call to another ring.
func (o *otherRing) reached(addr string) { o.note(doctor.ReachedOtherRing, addr) }

func (o *otherRing) note(kind, addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expire()
	c, known := o.contacts[addr]
	if !known && len(o.contacts) >= maxOtherRing {
		return
	}
	if !known {
		c.first = time.Now()
	}
	if o.contacts == nil {
		o.contacts = map[string]refusedContact{}
	}
	o.contacts[addr] = refusedContact{kind, c.count + 1, c.first, time.Now()}
}

// forget is called when a server of this ring is found at addr.
func (o *otherRing) forget(addr string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.contacts, addr)
}

// expire requires the lock.
func (o *otherRing) expire() {
	if len(o.contacts) > 0 && o.suspect != nil && o.suspect() {
		return
	}
	maps.DeleteFunc(o.contacts, func(_ string, c refusedContact) bool { return time.Since(c.last) > otherRingAge })
}

func (o *otherRing) troubles() (all []*chordv1.Trouble) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.expire()
	for _, addr := range slices.Sorted(maps.Keys(o.contacts)) {
		c := o.contacts[addr]
		all = append(all, &chordv1.Trouble{
			Kind: c.kind, Addr: addr, Text: "the server belongs to another ring", Count: c.count, FirstMs: c.first.UnixMilli(), LastMs: c.last.UnixMilli(),
		})
	}
	return all
}

func (o *otherRing) metric() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "chord_other_ring_servers", Help: "Servers of another ring that this server has called, or was called by, in the last five minutes.",
	}, func() float64 { return float64(len(o.troubles())) })
}
