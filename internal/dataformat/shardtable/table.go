package shardtable

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

const format = "chord service 1"

// Table assigns each shard to one member, unless no member is staying. An assignment says who should own the shard. It
// does not say whether the previous owner has stopped.
type Table struct {
	Format  string   `json:"format"`
	Shards  int      `json:"shards"`
	Members []Member `json:"members"` // in the order in which they joined
}

// Member is a row of a Table.
type Member struct {
	ID      string `json:"id"` // identifies the member's lease, and is never reused
	Addr    string `json:"addr"`
	Leaving bool   `json:"leaving,omitempty"`
	Shards  []int  `json:"shards"` // in the order in which they were assigned
}

// New returns a table without members.
func New(shards int) *Table { return &Table{Format: format, Shards: shards} }

// Decode parses a stored table, which must have the given number of shards.
func Decode(value []byte, shards int) (*Table, error) {
	t := new(Table)
	if json.Unmarshal(value, t) != nil || t.Format != format {
		return nil, errors.New("its value is not a service table that this release can read")
	}
	if t.Shards != shards {
		return nil, fmt.Errorf("the service has %d shards, not %d", t.Shards, shards)
	}
	assigned := make([]bool, shards)
	for _, m := range t.Members {
		for _, i := range m.Shards {
			if i < 0 || i >= shards || assigned[i] {
				return nil, fmt.Errorf("shard %d does not exist or is assigned twice", i)
			}
			assigned[i] = true
		}
	}
	return t, nil
}

// Encode returns the stored form of the table.
func (t *Table) Encode() []byte {
	value, _ := json.Marshal(t) // strings and numbers cannot fail
	return value
}

// Index returns the position of a member in Members, or -1.
func (t *Table) Index(id string) int {
	return slices.IndexFunc(t.Members, func(m Member) bool { return m.ID == id })
}

// Addrs returns the address of each shard's member. The address is empty if the shard is not assigned.
func (t *Table) Addrs() []string {
	addrs := make([]string, t.Shards)
	for _, m := range t.Members {
		for _, i := range m.Shards {
			addrs[i] = m.Addr
		}
	}
	return addrs
}

// Join adds a member, and reports whether the table has changed. If another member has the same address, that member
// starts to leave and the new member inherits its shards, so that a restart moves no other shard.
func (t *Table) Join(id, addr string) bool {
	if t.Index(id) >= 0 {
		return false
	}
	joining := Member{ID: id, Addr: addr}
	for i := range t.Members {
		if m := &t.Members[i]; m.Addr == addr && !m.Leaving {
			joining.Shards, m.Leaving = m.Shards, true
		}
	}
	t.Members = append(t.Members, joining)
	t.balance()
	return true
}

// Leave assigns a member's shards to the others, and reports whether the table has changed. The member stays in the
// table until it has handed the shards over.
func (t *Table) Leave(id string) bool {
	i := t.Index(id)
	if i < 0 || t.Members[i].Leaving {
		return false
	}
	t.Members[i].Leaving = true
	t.balance()
	return true
}

// Remove deletes members whose leases have ended, and reports whether the table has changed.
func (t *Table) Remove(ids ...string) bool {
	before := len(t.Members)
	t.Members = slices.DeleteFunc(t.Members, func(m Member) bool { return slices.Contains(ids, m.ID) })
	t.balance()
	return len(t.Members) < before
}

// balance gives the staying members equal numbers of shards, to within one, and reassigns as few shards as possible.
func (t *Table) balance() {
	var staying []*Member
	for i := range t.Members {
		if m := &t.Members[i]; m.Leaving {
			m.Shards = []int{}
		} else {
			staying = append(staying, m)
		}
	}
	// The larger shares go to the members that already have the most.
	slices.SortStableFunc(staying, func(a, b *Member) int { return cmp.Compare(len(b.Shards), len(a.Shards)) })
	share := func(rank int) int { return (t.Shards + len(staying) - 1 - rank) / len(staying) }
	assigned := make([]bool, t.Shards)
	for rank, m := range staying {
		// A member gives up its oldest shards, because its newest shards may still be on their way to it.
		m.Shards = append([]int{}, m.Shards[max(0, len(m.Shards)-share(rank)):]...)
		for _, i := range m.Shards {
			assigned[i] = true
		}
	}
	next := 0
	for rank, m := range staying {
		for ; len(m.Shards) < share(rank); next++ {
			if !assigned[next] {
				m.Shards = append(m.Shards, next)
			}
		}
	}
}
