package activity

import "github.com/cespare/xxhash/v2"

const (
	// MaxName is how many bytes of a key or tag are kept.
	MaxName = 128

	sets = 32
	ways = 8
)

// sketch finds the most frequent names with the Space-Saving algorithm. A name's hash selects a small set of counters,
// so that an update needs no heap or map. A name is certain to be kept if it has over an eighth of its set's weight,
// which is about 0.4% of the total.
type sketch struct {
	counters *[sets][ways]counter // nil until the first name arrives
}

type counter struct {
	id       uint64
	priority uint64 // weight, plus the priority of the counter that it replaced; 0 if the counter is free
	weight   uint64 // since the name took this counter, so it is a lower bound
	samples  int
	database int
	size     int
	name     [MaxName]byte
}

func (s *sketch) reset() {
	if s.counters != nil {
		*s.counters = [sets][ways]counter{}
	}
}

func (s *sketch) add(database int, name []byte, weight uint64) {
	if s.counters == nil {
		s.counters = new([sets][ways]counter)
	}
	id := xxhash.Sum64(name) + uint64(database)
	set := &s.counters[id%sets]
	c := &set[0]
	for i := range set {
		if set[i].id == id {
			c = &set[i]
			break
		}
		if set[i].priority < c.priority {
			c = &set[i]
		}
	}
	if c.id != id || c.priority == 0 {
		c.id, c.weight, c.samples, c.database, c.size = id, 0, 0, database, len(name)
		copy(c.name[:], name)
	}
	c.priority, c.weight, c.samples = c.priority+weight, c.weight+weight, c.samples+1
}

// addTo adds the sketch's counters to totals, which is indexed by ID.
func (s *sketch) addTo(totals map[uint64]*counter) {
	if s.counters == nil {
		return
	}
	for i := range s.counters {
		for j := range s.counters[i] {
			c := &s.counters[i][j]
			if total := totals[c.id]; total != nil {
				total.weight, total.samples = total.weight+c.weight, total.samples+c.samples
			} else if c.samples > 0 {
				first := *c
				totals[c.id] = &first
			}
		}
	}
}
