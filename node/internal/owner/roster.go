package owner

import (
	"encoding/json"
	"maps"
	"slices"

	"github.com/chordkv/chord/node/internal/mutant"
	"github.com/chordkv/chord/ring"
)

// Roster lists the peers of a ring with Config.WorkOffline by their IDs, for the majority that a forced election needs; see
// mayOutrankQuorum. It is the value of a key, which each peer updates for itself. Both replicas of a set of two therefore
// have the same list, so their majorities overlap.
//
// The remembered addresses alone would count a peer once for each of its former addresses (mutant AliasesCounted), and
// would never let it go (mutant DepartedCounted). They still stand for the peers that are not listed, such as those of an
// earlier release.
type Roster map[string]Listed

// Listed is what a Roster says about one peer.
type Listed struct {
	Addrs []string `json:"addrs"`          // at which no other peer has been since, oldest first
	Left  bool     `json:"left,omitempty"` // it has handed off its data, and does not intend to return
}

const (
	// maxListed keeps the Roster small. A ring with more peers fills its replica sets, and needs no majority of all peers.
	maxListed = 64
	// maxAliases is the number of addresses of one peer.
	maxAliases = 16
)

// ParseRoster decodes a Roster. An invalid one is empty.
func ParseRoster(value []byte) Roster {
	var r Roster
	if err := json.Unmarshal(value, &r); err != nil || r == nil {
		return Roster{}
	}
	return r
}

// Enter records the address and the state of a peer. It returns the encoded Roster, or nil if nothing has changed.
func (r Roster) Enter(id ring.ID, addr string, left bool) []byte {
	own, listed := r[id.String()]
	if !listed && len(r) >= maxListed || own.Left == left && slices.Contains(own.Addrs, addr) {
		return nil
	}
	if former, found := r.at(addr); found {
		other := r[former]
		other.Addrs = slices.DeleteFunc(other.Addrs, func(a string) bool { return a == addr })
		r[former] = other
	}
	addrs := append(r[id.String()].Addrs, addr)
	r[id.String()] = Listed{Addrs: addrs[max(0, len(addrs)-maxAliases):], Left: left}
	value, _ := json.Marshal(r) // strings can always be encoded
	return value
}

// at returns the ID of the peer that has last been at an address.
func (r Roster) at(addr string) (id string, found bool) {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		if slices.Contains(r[id].Addrs, addr) {
			return id, true
		}
	}
	return "", false
}

// reachesMost reports whether a peer and those that have responded to it are more than half of all peers.
func (r Roster) reachesMost(self ring.ID, known []string, responses []response) bool {
	nameOf := func(addr string) string {
		if id, found := r.at(addr); found && !mutant.AliasesCounted.On() {
			return id
		}
		return addr
	}
	reached, answered := map[string]bool{self.String(): true}, make(map[string]bool)
	for _, response := range responses {
		if answered[response.addr] = response.reached; response.reached && response.id.IsZero() {
			reached[nameOf(response.addr)] = true
		} else if response.reached {
			reached[response.id.String()] = true
		}
	}
	silent := make(map[string]bool)
	for _, id := range slices.Sorted(maps.Keys(r)) {
		silent[id] = true
	}
	for _, addr := range known {
		if !answered[addr] {
			silent[nameOf(addr)] = true
		}
	}
	lead := 0
	counts := func(name string) bool { return !r[name].Left || mutant.DepartedCounted.On() }
	for _, name := range slices.Sorted(maps.Keys(reached)) {
		if delete(silent, name); counts(name) {
			lead++
		}
	}
	for _, name := range slices.Sorted(maps.Keys(silent)) {
		if counts(name) && !mutant.SilentUncounted.On() {
			lead--
		}
	}
	return lead > 0
}

// ExpectsPeers reports whether this server knows another one that has not left for good.
func (o *Owner) ExpectsPeers() bool {
	return !o.storedRoster().reachesMost(o.replica.ID(), o.ring.Known(), nil)
}

// storedRoster returns the Roster in this server's store, which is empty if it has none.
func (o *Owner) storedRoster() Roster {
	key := o.RosterKey.Load()
	if key == nil {
		return nil
	}
	record, _, _ := o.replica.Store.GetAt(o.Placement().Of(*key), *key) // Without it, the addresses count.
	return ParseRoster(record.Value)
}
