package resp

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/chordkv/chord/ring"
)

// Ring describes the topology that a [Door] reports to Redis Cluster clients.
type Ring interface {
	// Processes returns the known servers that accept Redis clients, starting with the local server.
	Processes() []Process
	// Changes returns a number that changes whenever the result of Processes may have changed.
	Changes() uint64
	// Placement returns how the ring maps keys to positions.
	Placement() ring.Placement
}

// Process describes a server and its Redis port.
type Process struct {
	Nodes   []ring.ID // the positions of the server's virtual nodes; at least one
	Host    string    // for the local server, "" means the address that the client connected to
	Port    int       // for the local server, 0 means the port that the client connected to
	Cluster bool      // true if Port is for Redis Cluster clients
}

// id returns the server's node ID for Redis Cluster clients.
func (p *Process) id() string { return p.Nodes[0].String() }

// alone is the Ring of a server that knows no other servers.
type alone struct{ host string }

func (a alone) Processes() []Process    { return []Process{{Host: a.host, Nodes: make([]ring.ID, 1)}} }
func (alone) Changes() uint64           { return 0 }
func (alone) Placement() ring.Placement { return ring.BySHA256 }

// slots assigns each slot to the server that owns the middle of the slot or, if that server has no cluster port, to the
// next one that does. If a range boundary splits a slot, commands for its other keys are forwarded.
//
// Servers may briefly disagree about the assignment, but they cannot redirect a client in a circle: each server knows
// its own positions, so it redirects only to a server that is closer to the slot.
//
// If no server has a cluster port, this one reports all slots as its own and the others as its replicas. Otherwise a
// client that adds up the keys of all masters would count each key several times.
type slots struct {
	changes   uint64
	processes []Process
	owners    [ring.Slots]uint16 // indexes into processes
	shared    bool               // some server has a cluster port, so the slots are divided
	ordered   bool               // ring positions begin with the slot, which is not so with SHA-256 placement
}

func newSlots(r Ring) *slots {
	t := &slots{changes: r.Changes(), processes: r.Processes(), ordered: r.Placement() == ring.BySlot}
	if t.shared = slices.ContainsFunc(t.processes, func(p Process) bool { return p.Cluster }); !t.shared {
		return t
	}
	type place struct {
		ring.ID
		owner uint16
	}
	var places []place
	for i, p := range t.processes {
		if p.Cluster {
			for _, id := range p.Nodes {
				places = append(places, place{id, uint16(i)})
			}
		}
	}
	slices.SortFunc(places, func(a, b place) int { return a.Compare(b.ID) })
	next := 0
	for slot := range t.owners {
		for middle := beginOf(slot).Add(ring.ID{0, 2}); next < len(places) && places[next].Less(middle); {
			next++
		}
		t.owners[slot] = places[next%len(places)].owner
	}
	return t
}

// beginOf returns the first position of a slot. The slot after the last is the first.
func beginOf(slot int) (id ring.ID) {
	binary.BigEndian.PutUint16(id[:], uint16(slot<<2))
	return id
}

// slotRange is a run of consecutive slots with one owner.
type slotRange struct{ first, last, owner int }

func (t *slots) ranges() (list []slotRange) {
	for slot, owner := range t.owners {
		if n := len(list); n > 0 && list[n-1].owner == int(owner) {
			list[n-1].last = slot
		} else {
			list = append(list, slotRange{slot, slot, int(owner)})
		}
	}
	return list
}

// byOwner groups the ranges by owner, in the order of each owner's first slot.
func (t *slots) byOwner() (list [][]slotRange) {
	all := t.ranges()
	slices.SortStableFunc(all, func(a, b slotRange) int { return cmp.Compare(a.owner, b.owner) })
	for len(all) > 0 {
		n := 1
		for n < len(all) && all[n].owner == all[0].owner {
			n++
		}
		list, all = append(list, all[:n:n]), all[n:]
	}
	slices.SortFunc(list, func(a, b []slotRange) int { return cmp.Compare(a[0].first, b[0].first) })
	return list
}

// shard returns a server that owns slots, followed by its replicas.
func (t *slots) shard(owner int) []Process {
	if t.shared {
		return t.processes[owner:][:1]
	}
	return t.processes
}

// slots returns the current slot assignment.
func (d *Door) slots() *slots {
	known := d.table.Load()
	if known != nil && known.changes == d.cfg.Ring.Changes() {
		return known
	}
	d.tabling.Lock()
	defer d.tabling.Unlock()
	if t := d.table.Load(); t != known { // of another connection
		return t
	}
	t := newSlots(d.cfg.Ring)
	d.table.Store(t)
	return t
}
