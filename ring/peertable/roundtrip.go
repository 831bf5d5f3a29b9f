package peertable

import "time"

// RoundTrips remembers how long the answers of other processes take: mean and mean deviation, as TCP does [Jacobson
// 1988], from every call that is answered. It bounds how long a call waits: the mean plus four deviations is what
// Bamboo [Rhea et al. 2004, section 4.3] found necessary under churn, where a fixed time-out doubled the latency of
// lookups. A newcomer takes the place of another when all of its are taken.
type RoundTrips struct{ Table }

// Estimate is what is known of one peer: the hash of its address, then mean and deviation in 20 bits each, in units of
// TripUnit. Zero is none.
type Estimate uint64

// TripUnit is the shortest time that an Estimate can tell.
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

// Mean returns how long an answer usually takes.
func (e Estimate) Mean() time.Duration { return time.Duration(e>>tripBits&tripMask) * TripUnit }

// Dev returns the mean deviation from that.
func (e Estimate) Dev() time.Duration { return time.Duration(e&tripMask) * TripUnit }

// Observe returns the estimate after one more round trip.
func (e Estimate) Observe(rtt time.Duration) Estimate {
	off := rtt - e.Mean()
	return newEstimate(e.hash(), e.Mean()+off/8, e.Dev()+(max(off, -off)-e.Dev())/4)
}

// Of returns the estimate of a peer, zero if there is none.
func (t *RoundTrips) Of(addr string) Estimate {
	if t.Rows() == nil {
		return 0
	}
	return Estimate(t.Find(Hash(addr)))
}

// Observe takes note of how long a peer took to answer.
func (t *RoundTrips) Observe(addr string, rtt time.Duration) { t.note(addr, rtt, true) }

// Glimpse is Observe for one of very many peers, whoever they are: it takes the place of nobody else.
func (t *RoundTrips) Glimpse(addr string, rtt time.Duration) { t.note(addr, rtt, false) }

func (t *RoundTrips) note(addr string, rtt time.Duration, evicts bool) {
	if rtt < 0 {
		return // the clock was set back
	}
	hash := Hash(addr)
	word, slot := t.Place(hash)
	switch {
	case word != 0:
		slot.CompareAndSwap(word, uint64(Estimate(word).Observe(rtt))) // else another call was first: one is enough
		return
	case slot == nil && !evicts:
		return
	case slot == nil:
		slot = t.Taken(hash)
	}
	slot.Store(uint64(newEstimate(hash, rtt, rtt/2)))
}
