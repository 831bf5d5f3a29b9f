package sim

import "time"

// maxKeySamples limits the cost of the inspections, each of which visits all keys.
const maxKeySamples = 300

// keySamples inspects the keys for the totals. It divides the measured part of a run into equal intervals of at least
// a second, and inspects the keys in the middle of each.
type keySamples struct {
	from, interval time.Duration
	count, taken   int

	withKeys    int     // samples in which a key had been written
	unavailable float64 // sum of their shares of unavailable keys
	lost        map[string]bool
}

func newKeySamples(s *Scenario) keySamples {
	measured := s.Duration - s.Warmup
	count := min(max(1, measured/time.Second), maxKeySamples)
	return keySamples{from: s.Warmup, interval: measured / count, count: int(count), lost: map[string]bool{}}
}

func (k *keySamples) next() time.Duration {
	if k.taken == k.count {
		return forever
	}
	return k.from + time.Duration(k.taken)*k.interval + k.interval/2
}

func (r *runner) sampleKeys() {
	k := &r.samples
	k.taken++
	if state := r.inspectKeys(func(key string) { k.lost[key] = true }); state.Written > 0 {
		k.withKeys++
		k.unavailable += state.share(state.Unavailable)
	}
}

// inspectBeforeWrite records a loss that an operation may be about to hide.
func (r *runner) inspectBeforeWrite(op *Operation) {
	if op.Kind == OpLookup || op.Kind == OpGet {
		return
	}
	k := placedKey{name: string(op.Key), id: op.ID}
	acked, written := r.ackedWrites.keys[k.name]
	if !written || r.samples.lost[k.name] || !r.ackedWrites.mustExist(&acked, r.w.now) {
		return
	}
	// The owner nearly always has the value, which saves reading the promises of all servers.
	if owner, ok := r.oracle.Owner(k.id); ok {
		if n, _ := numberOf(owner.Addr); r.holds(r.w.hosts[n], &k, acked.version) {
			return
		}
	}
	promises := r.allPromises()
	d := r.newestPromises([]placedKey{k}, promises)[0]
	if r.isLost(&k, d, d != nil && r.hasQuorum(d, promises)) {
		r.samples.lost[k.name] = true
	}
}
