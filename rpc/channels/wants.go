package channels

import (
	"math/bits"
)

const (
	numbers      = 1 << 16          // for channels, and as many for the beginnings of patterns
	eventsNumber = 2 * numbers      // for all that events of keys are told on
	everything   = eventsNumber + 1 // stands for all topics, in announcements and in lists of skipped numbers
	// subscribingNumber is wanted by a server that has subscribers, or has had some lately. No message has it.
	subscribingNumber = everything + 1
	allNumbers        = subscribingNumber + 1
)

// wants says what the clients of a process want to hear: not by name, but by the numbers that channels have by their
// names, and patterns by what they begin with. So it has 16 KiB however many there are, and who gets a message too many
// has nobody to give it to.
type wants [(allNumbers + 63) / 64]uint64

// has reports whether w, which may be nil, contains a number.
func (w *wants) has(number uint32) bool { return w != nil && w[number/64]&(1<<(number%64)) != 0 }

// change takes a number in, or out.
func (w *wants) change(number uint32) { w[number/64] ^= 1 << (number % 64) }

// with adds numbers, and returns w. If w is nil and there are numbers, it returns a new set. It ignores numbers that are
// out of range, which only a faulty peer sends.
func (w *wants) with(list ...uint32) *wants {
	for _, number := range list {
		if number >= allNumbers {
			continue
		}
		if w == nil {
			w = new(wants)
		}
		w[number/64] |= 1 << (number % 64)
	}
	return w
}

// without removes numbers from w, which may be nil. It returns w, or nil if no number is left.
func (w *wants) without(list []uint32) *wants {
	for _, number := range list {
		if w.has(number) {
			w.change(number)
		}
	}
	if w == nil || *w == (wants{}) {
		return nil
	}
	return w
}

// clone returns a copy of w, which may be nil.
func (w *wants) clone() *wants {
	if w == nil {
		return nil
	}
	copied := *w
	return &copied
}

// list returns the numbers of w, which may be nil.
func (w *wants) list() []uint32 { return w.common(w) }

// channels counts the numbers of channels in w, without those of patterns.
func (w *wants) channels() (count int) {
	for _, word := range w[:numbers/64] {
		count += bits.OnesCount64(word)
	}
	return count
}

// common returns the numbers that both sets have. w may be nil.
func (w *wants) common(other *wants) (list []uint32) {
	if w == nil {
		return nil
	}
	for i, word := range w {
		for word &= other[i]; word != 0; word &= word - 1 {
			list = append(list, uint32(i*64+bits.TrailingZeros64(word)))
		}
	}
	return list
}

// among returns those numbers of a peer's list that w has. w may be nil.
func (w *wants) among(list []uint32) (found []uint32) {
	for _, number := range list {
		if number < allNumbers && w.has(number) {
			found = append(found, number)
		}
	}
	return found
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
