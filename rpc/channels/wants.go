package channels

import (
	"math/bits"
)

const (
	numbers      = 1 << 16     // for channels, and as many for the beginnings of patterns
	eventsNumber = 2 * numbers // for all that events of keys are told on
	allNumbers   = eventsNumber + 1
)

// wants says what the clients of a process want to hear: not by name, but by the numbers that channels have by their
// names, and patterns by what they begin with. So it has 16 KiB however many there are, and who gets a message too many
// has nobody to give it to.
type wants [(allNumbers + 63) / 64]uint64

func (w *wants) has(number uint32) bool { return w[number/64]&(1<<(number%64)) != 0 }

// change takes a number in, or out.
func (w *wants) change(number uint32) { w[number/64] ^= 1 << (number % 64) }

// with adds a number, and returns w. If w is nil, it returns a new set.
func (w *wants) with(number uint32) *wants {
	if w == nil {
		w = new(wants)
	}
	w[number/64] |= 1 << (number % 64)
	return w
}

// differences returns the numbers that only one of the two has.
func (w *wants) differences(other *wants) (list []uint32) {
	for i, word := range w {
		for word ^= other[i]; word != 0; word &= word - 1 {
			list = append(list, uint32(i*64+bits.TrailingZeros64(word)))
		}
	}
	return list
}

// any reports whether one of the numbers of a message is wanted.
func (w *wants) any(of []uint32) bool {
	for _, n := range of {
		if w.has(n) {
			return true
		}
	}
	return false
}

// FNV-1a, which has a hash for each beginning on its way.
const (
	hashBegin = 2166136261
	hashPrime = 16777619
)

func hashed(hash uint32, b byte) uint32 { return (hash ^ uint32(b)) * hashPrime }

func fold(hash uint32) uint32 { return (hash>>16 ^ hash) % numbers }

// longestBeginning is how much of a pattern counts.
const longestBeginning = 32

// numbers returns those of a topic.
func (t Topic) numbers() []uint32 {
	if t.Events() {
		return []uint32{t.number(), eventsNumber}
	}
	return []uint32{t.number()}
}

func (t Topic) number() uint32 {
	name, from := t.Beginning(), uint32(0)
	if t.Kind == Pattern {
		name, from = name[:min(len(name), longestBeginning)], numbers
	}
	hash := uint32(hashBegin)
	for i := range len(name) {
		hash = hashed(hash, name[i])
	}
	return from + fold(hash)
}

// numbersOf returns the numbers of all topics that a message on a channel may be for.
func numbersOf(m *Message) []uint32 {
	list, hash := make([]uint32, 1, 2+min(len(m.Channel), longestBeginning)), uint32(hashBegin)
	for i, b := range m.Channel {
		if i <= longestBeginning && !m.Shard {
			list = append(list, numbers+fold(hash))
		}
		hash = hashed(hash, b)
	}
	if len(m.Channel) <= longestBeginning && !m.Shard {
		list = append(list, numbers+fold(hash))
	}
	list[0] = fold(hash)
	return list
}
