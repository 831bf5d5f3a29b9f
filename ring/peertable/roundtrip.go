package peertable

import "time"

// RoundTrips tracks the mean and mean deviation of each peer's round-trip time, as TCP does [Jacobson 1988]. If the
// table has no room for a new peer, the new peer evicts an existing peer.
//
// An RPC's timeout is derived from the mean plus four deviations. Such adaptive timeouts are necessary under churn: in
// measurements of the Bamboo DHT, a fixed timeout doubled lookup latency [Rhea et al. 2004, section 4.3].
type RoundTrips struct{ Table }

// Estimate is a peer's estimated round-trip time, packed into one word. It holds the hash of the peer's address, the
// mean and the mean deviation. The mean and the deviation take 20 bits each and are in units of TripUnit. Zero means no
// estimate.
type Estimate uint64

// TripUnit is the resolution of an Estimate.
const TripUnit = 4 * time.Microsecond

const (
	tripBits = Bits / 2
	tripMask = 1<<tripBits - 1
	tripMax  = tripMask * TripUnit // 4.2 s
)

func newEstimate(hash uint64, mean, dev time.Duration) Estimate {
	return Estimate(hash<<Bits | tripUnits(mean)<<tripBits | tripUnits(dev))
}

func tripUnits(d time.Duration) uint64 { return uint64(min(max(d, 0), tripMax) / TripUnit) }

func (e Estimate) hash() uint64 { return uint64(e) >> Bits }

// Mean returns the smoothed round-trip time.
func (e Estimate) Mean() time.Duration { return time.Duration(e>>tripBits&tripMask) * TripUnit }

// Dev returns the mean deviation of the round-trip time.
func (e Estimate) Dev() time.Duration { return time.Duration(e&tripMask) * TripUnit }

// Observe returns the estimate updated with one more sample.
func (e Estimate) Observe(rtt time.Duration) Estimate {
	off := rtt - e.Mean()
	return newEstimate(e.hash(), e.Mean()+off/8, e.Dev()+(max(off, -off)-e.Dev())/4)
}

// Of returns the estimated round-trip time to the peer at addr, or zero if the table has no estimate for that peer.
func (t *RoundTrips) Of(addr string) Estimate {
	if t.Rows() == nil {
		return 0
	}
	return Estimate(t.Find(Hash(addr)))
}

// Observe records a round-trip time for a peer.
func (t *RoundTrips) Observe(addr string, rtt time.Duration) { t.note(addr, rtt, true) }

// Glimpse records a round-trip time like Observe, but never evicts another peer to make room. Use it for peers that are
// contacted only occasionally.
func (t *RoundTrips) Glimpse(addr string, rtt time.Duration) { t.note(addr, rtt, false) }

func (t *RoundTrips) note(addr string, rtt time.Duration, evicts bool) {
	if rtt < 0 {
		return // the clock was set back
	}
	hash := Hash(addr)
	word, slot := t.Place(hash)
	switch {
	case word != 0:
		// If a concurrent update wins, this sample is dropped, which an average can tolerate.
		slot.CompareAndSwap(word, uint64(Estimate(word).Observe(rtt)))
		return
	case slot == nil && !evicts:
		return
	case slot == nil:
		slot = t.Taken(hash)
	}
	slot.Store(uint64(newEstimate(hash, rtt, rtt/2)))
}
