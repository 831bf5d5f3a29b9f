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

// get returns what was told of a key; ok is false if that is not known.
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

// stale reports whether a key may have something else than what was told of it, if a process has stored a version of
// it; the zero version, if its value is gone there because it has expired.
func (m *deliveredVersions) stale(id ring.ID, stored node.Version, now time.Duration) bool {
	t, ok := m.get(id)
	dueToExpire := t.expiresAt != 0 && !t.expired && now >= t.expiresAt
	return !ok || stored.Newer(t.version) || dueToExpire
}
