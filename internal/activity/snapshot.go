package activity

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxHot is how many keys and tags a Snapshot lists. It exceeds what is shown, because a key that leads the whole
	// ring may rank lower on each server.
	maxHot = 50
	// minSamples is how often a sampled name must have been seen to be listed. A single sample can stand for thousands
	// of operations, and would make a random key of a uniform load look hot.
	minSamples = 4
)

// Snapshot is a server's recent activity.
type Snapshot struct {
	Rates      [protocols]float64 // operations per second, indexed by Protocol
	P50, P99   time.Duration      // 0 if there were no operations
	Keys, Tags []Hot              // hottest first
	Slowest    []Command          // of about the last minute, slowest first
}

// Hot is a frequently used key or tag. The implicit tag of a single-shard database has an empty name.
type Hot struct {
	ID       uint64 // a hash of the database and the whole name, which is the same on every server
	Database int
	Name     []byte  // the first MaxName bytes
	Size     int     // of the whole name
	Rate     float64 // estimated uses per second
}

// Snapshot returns the activity of the five complete seconds before now.
func (t *Tracker) Snapshot(now time.Time) (s Snapshot) {
	var latency [buckets]uint64
	keys, tags, enough := map[uint64]*counter{}, map[uint64]*counter{}, 1
	seconds := t.window(now, func(sec *second) {
		for p := range sec.latency {
			for i := range latency {
				n := sec.latency[p][i].Load()
				latency[i] += uint64(n)
				s.Rates[p] += float64(n)
			}
		}
		sec.keys.addTo(keys)
		sec.tags.addTo(tags)
		if sec.mask.Load() != 0 {
			enough = minSamples
		}
	})
	for p := range s.Rates {
		s.Rates[p] /= seconds
	}
	s.P50, s.P99 = quantile(&latency, 50), quantile(&latency, 99)
	s.Keys, s.Tags = hottest(keys, enough, seconds), hottest(tags, enough, seconds)
	s.Slowest = t.slowestAt(t.secondOf(now))
	return s
}

// Rate returns one of the Rates of a Snapshot, at a fraction of the cost.
func (t *Tracker) Rate(protocol Protocol, now time.Time) (rate float64) {
	seconds := t.window(now, func(sec *second) {
		for i := range sec.latency[protocol] {
			rate += float64(sec.latency[protocol][i].Load())
		}
	})
	return rate / seconds
}

// window calls visit, with the lock held, for each second of the window that has had operations. It returns the length
// of the window, which is shorter just after the start but never 0.
func (t *Tracker) window(now time.Time, visit func(*second)) (seconds float64) {
	current := t.secondOf(now)
	first := max(current-windowSeconds, 1)
	for number := first; number < current; number++ {
		s := &t.seconds[number%int64(len(t.seconds))]
		s.mu.Lock()
		if s.number.Load() == number {
			visit(s)
		}
		s.mu.Unlock()
	}
	return float64(max(current-first, 1))
}

func hottest(totals map[uint64]*counter, enough int, seconds float64) (all []Hot) {
	for _, c := range totals {
		if c.samples >= enough {
			all = append(all, Hot{c.id, c.database, c.name[:min(c.size, MaxName)], c.size, float64(c.weight) / seconds})
		}
	}
	slices.SortFunc(all, func(a, b Hot) int { return cmp.Or(cmp.Compare(b.Rate, a.Rate), cmp.Compare(a.ID, b.ID)) })
	return all[:min(len(all), maxHot)]
}
