package client

import (
	"time"

	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// deliveredVersion is the last version of a key that a prefix watch has delivered.
type deliveredVersion struct {
	version   node.Version
	expiresAt time.Duration // since the watch began, up to a round trip early; 0 if the value has no TTL
	expired   bool          // whether the expiry was delivered
}

// deliveredVersions remembers what a prefix watch has delivered. It keeps two generations and drops the older when the
// newer is full. Keys are stored as hashes, so that long keys take no more memory than short ones.
type deliveredVersions struct {
	max   int // keys in a generation
	young map[ring.ID]deliveredVersion
	old   map[ring.ID]deliveredVersion
}

func newDeliveredVersions(keys int) *deliveredVersions {
	return &deliveredVersions{max: max(keys/2, 1), young: make(map[ring.ID]deliveredVersion)}
}

// get returns the last delivered version of a key. ok is false if none is remembered.
func (m *deliveredVersions) get(id ring.ID) (t deliveredVersion, ok bool) {
	if t, ok = m.young[id]; !ok {
		t, ok = m.old[id]
	}
	return t, ok
}

func (m *deliveredVersions) put(id ring.ID, t deliveredVersion) {
	if _, ok := m.young[id]; !ok && len(m.young) == m.max {
		m.old, m.young = m.young, make(map[ring.ID]deliveredVersion)
	}
	m.young[id] = t
}

// stale reports whether a key must be read again, given that a server has reported the version stored. That is the case
// if no delivered version is remembered, if stored is newer, or if the delivered value is due to expire. A server
// reports the zero version when it has removed an expired value.
func (m *deliveredVersions) stale(id ring.ID, stored node.Version, now time.Duration) bool {
	t, ok := m.get(id)
	dueToExpire := t.expiresAt != 0 && !t.expired && now >= t.expiresAt
	return !ok || stored.Newer(t.version) || dueToExpire
}
