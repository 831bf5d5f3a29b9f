package sim

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// checkExchanged: a peer that has been connected to another for exchangeWithin serves the acknowledged writes that the other
// had at the beginning, for the keys in its copy. checkOwnWrites then demands that it keeps serving what it has copied.
const checkExchanged = "Exchanged"

const exchangeWithin, exchangeSample = time.Minute, 5 * time.Second

// holdings is the version of each key that a peer had at some time. It lacks the keys outside the peer's copy.
type holdings struct {
	at       time.Duration
	versions map[*Host]map[string]node.Version
}

// newestOn returns the newest version of a key in any store from which a peer serves.
func newestOn(h *Host, at ring.ID, key []byte) node.Version {
	newest, _ := h.Store().VersionAt(at, key) // a store in memory never fails
	for _, store := range h.traits.waiting {
		if store == nil {
			continue
		}
		entries, _ := store.List(ring.Arc{After: at.Prev(), Through: at}, node.Cursor{}, 100)
		for _, e := range entries {
			if e.Version.Newer(newest) {
				newest = e.Version
			}
		}
	}
	return newest
}

func (c *offlineCheck) acknowledged(key []byte, v node.Version) bool {
	return slices.ContainsFunc(c.r.returned.key(key).acked, func(w node.Record) bool { return w.Version == v })
}

// sampleHoldings applies checkExchanged, now and until the end of the run.
func (c *offlineCheck) sampleHoldings() {
	w := c.r.w
	now := holdings{w.now, make(map[*Host]map[string]node.Version)}
	keys := slices.Sorted(maps.Keys(c.keys))
	for _, h := range slices.DeleteFunc(slices.Clone(w.hosts), func(h *Host) bool { return !awake(h) }) {
		now.versions[h] = make(map[string]node.Version)
		for _, key := range keys {
			if at := w.options.Placement.Of([]byte(key)); h.traits.offline.Copy.Covers(ring.Arc{After: at.Prev(), Through: at}) {
				now.versions[h][key] = newestOn(h, at, []byte(key))
			}
		}
	}
	if c.held = append(c.held, now); w.now-c.held[0].at >= exchangeWithin {
		for _, h := range w.hosts {
			for _, other := range w.hosts {
				if h != other && c.r.together(h, other) && c.sides[[2]*Host{h, other}].parted < c.held[0].at {
					c.checkPair(h, other, keys)
				}
			}
		}
		c.held = c.held[1:]
	}
	w.At(w.now+exchangeSample, c.sampleHoldings)
}

// checkPair checks that a peer, or an owner that it reaches, has what another peer had.
func (c *offlineCheck) checkPair(h, other *Host, keys []string) {
	for _, key := range keys {
		had, at := c.held[0].versions[other][key], c.r.w.options.Placement.Of([]byte(key))
		uncovered := slices.ContainsFunc(c.held, func(s holdings) bool {
			_, covered := s.versions[h][key]
			return !covered
		})
		if uncovered || !below(c.held[len(c.held)-1].versions[h][key], had) || !c.acknowledged([]byte(key), had) {
			continue
		}
		owner := slices.IndexFunc(c.r.side(h), func(o *Host) bool {
			return slices.ContainsFunc(o.process.OwnedArcs(), func(arc ring.Arc) bool { return arc.Contains(at) })
		})
		if owner >= 0 && !below(newestOn(c.r.side(h)[owner], at, []byte(key)), had) {
			continue
		}
		// A peer whose own keys have a quorum serves no key offline.
		if owner >= 0 || c.offlineSince[h] > 0 && c.offlineSince[h] <= c.held[0].at+exchangeWithin/2 {
			detail := fmt.Sprintf("%s lacks version %v of %q, which %s had at %v, although they have been connected since", h.addr, had, key, other.addr, c.held[0].at)
			c.r.checker.report(checkExchanged, detail, h.Number(), other.Number())
		}
	}
}

// copied notes that a peer has stored the record of another one.
func (c *offlineCheck) copied(h *Host, record *node.Record) {
	if k := c.key(record.Key); c.acknowledged(record.Key, record.Version) && record.Version.Newer(k.own[h]) {
		k.own[h] = record.Version
	}
}

// redated follows the writes in a record to their new versions. No other peer may have seen the old ones.
func (c *offlineCheck) redated(h *Host, old, record *node.Record) {
	k, fork, history := c.key(old.Key), c.r.returned.key(old.Key), c.r.checker.history(old.Key)
	for _, other := range c.r.w.hosts {
		if other != h && other.traits != nil && newestOn(other, old.Place, old.Key) == old.Version {
			c.r.returned.fail(old.Key, "%s changes the version %v, which %s has too", h.addr, old.Version, other.addr)
		}
	}
	moved := make(map[node.Version]node.Version)
	for i := range old.History.Len() {
		moved[old.History.At(i).Version] = record.History.At(i).Version
	}
	move := func(v *node.Version) {
		if to, found := moved[*v]; found {
			*v = to
		} else if v.Origin == old.Version.Origin && v.Newer(record.Version) { // It has left the History.
			v.Time = record.History.At(0).Version.Time - 1
		}
	}
	for i := range fork.acked {
		move(&fork.acked[i].Version)
	}
	for i := range fork.given {
		move(&fork.given[i].Version)
	}
	for _, list := range [][]node.Version{fork.overwritten, k.wrote[h]} {
		for i := range list {
			move(&list[i])
		}
	}
	for _, value := range slices.Sorted(maps.Keys(history.writes)) {
		move(&history.writes[value].version)
	}
	for _, number := range slices.Sorted(maps.Keys(c.begun)) {
		if d := c.begun[number]; d.own == old.Version {
			d.own = record.Version
			c.begun[number] = d
		}
	}
	for _, s := range c.held {
		delete(s.versions[h], string(old.Key))
	}
	if clocks := c.r.w.clocks; clocks != nil {
		clocks.ends[keyVersion{string(old.Key), record.Version}] = clocks.ends[keyVersion{string(old.Key), old.Version}]
	}
	k.own[h] = record.Version
	delete(c.r.checker.latest, forced.OfflineOrigin(h.Identity().Origin()))
}
