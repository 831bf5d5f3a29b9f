package sim

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// checkReturned is the promise of --peer-to-peer. Once all disks are back and have been replayed:
//
//   - Every key has its newest acknowledged write or delete, or a later attempt whose outcome was unknown.
//   - Every other acknowledged value has expired, was overwritten by an owner or offline peer that had it, or is set aside.
//
// The ring must also report a possible loss for as long as it lacks an acknowledged value; see lossesCleared.
const checkReturned = "Returned"

// returnedCheck is the state of checkReturned.
type returnedCheck struct {
	r    *runner
	keys map[string]*forkedKey
}

// forkedKey is what all sides of a ring have done with a key.
type forkedKey struct {
	acked       []node.Record  // a large collection has all its elements as its value
	given       []node.Note    // the versions that owners have assigned to clients' writes
	overwritten []node.Version // the records that those owners had at the time
	stored      []node.Note    // what those owners replaced when they stored the writes
}

// promisesReturn reports whether the scenario has peers whose disks keep all acknowledged writes.
func (s *Scenario) promisesReturn() bool {
	durable := s.Disk.SyncInterval == 0 && !s.hasFault(faultCorrupt) && !s.hasFault(FaultRollback)
	weak := slices.ContainsFunc(s.Workload, func(w Workload) bool { return w.Level == node.LevelOne.String() })
	return s.Node.PeerToPeer && s.Node.ForgetDead > 0 && s.Heal > 0 && s.hasData() && durable && !weak
}

func (c *returnedCheck) key(name []byte) *forkedKey {
	k := c.keys[string(name)]
	if k == nil {
		k = new(forkedKey)
		c.keys[string(name)] = k
	}
	return k
}

// notes returns the hooks through which owners report their writes.
func (c *returnedCheck) notes() *node.Notes {
	return &node.Notes{Chosen: func(ring.ID) bool { return true }, Turn: func() uint64 { return 1 }, Note: func(n node.Note) {
		if n.Kind == node.NoteSeen || keyspace.KindOf(n.Key) != keyspace.User || forced.SameWrite(n.Version, n.Found) {
			return
		}
		k := c.key(n.Key)
		owner, _ := numberOf(n.By)
		stored, _ := c.r.w.hosts[owner].Store().VersionAt(n.Place, n.Key) // a store in memory never fails
		k.overwritten = append(k.overwritten, stored, n.Found)
		if last := len(k.given) - 1; last >= 0 && k.given[last].By == n.By && k.given[last].Found == stored {
			k.overwritten = append(k.overwritten, k.given[last].Version) // both writes may be in one commit
		}
		k.given = append(k.given, node.Note{By: n.By, Version: n.Version, Found: stored})
	}}
}

// applying records what an owner replaces when it stores a write to which it has assigned the version. A retry keeps
// that version and causes no note, although an election may have brought the owner a newer record in between.
func (c *returnedCheck) applying(h *Host, records []node.Record) {
	for _, r := range records {
		k := c.keys[string(r.Key)]
		if k == nil || !slices.ContainsFunc(k.given, func(n node.Note) bool { return n.By == h.addr && n.Version == r.Version }) {
			continue
		}
		found, _ := h.Store().VersionAt(r.Place, r.Key) // a store in memory never fails
		if r.Version.Newer(found) {
			k.stored = append(k.stored, node.Note{Version: r.Version, Found: found})
		}
	}
}

// wroteOffline records an offline write. It overwrites the newest record that the peer has: its previous offline write, the
// record in its replica, one that it is replaying, or one that the ring has shown to its clients.
func (c *returnedCheck) wroteOffline(h *Host, record *node.Record, newest node.Version) {
	if stored, _ := h.Store().VersionAt(record.Place, record.Key); stored.Newer(newest) { // a store in memory never fails
		newest = stored
	}
	k := c.key(record.Key)
	k.given, k.overwritten = append(k.given, node.Note{Version: record.Version}), append(k.overwritten, newest)
	if aside, _ := h.traits.archive.Get(record.Place, record.Key); aside.Version.Newer(newest) && h.traits.replayer.Status().Replaying > 0 {
		k.overwritten = append(k.overwritten, aside.Version)
	}
	if shown := h.traits.shown[string(record.Key)]; shown.Newer(newest) && record.Version.Newer(shown) {
		k.overwritten = append(k.overwritten, shown)
	}
}

// ended records a client's write of a plain value.
func (c *returnedCheck) ended(op *Operation) {
	if op.Outcome == Done && (op.Kind == OpPut || op.Kind == OpDelete) {
		k := c.key(op.Key)
		k.acked = append(k.acked, node.Record{Key: op.Key, Version: op.Result.Version, Value: op.Value, Tombstone: op.Kind == OpDelete, Expires: op.Result.Expires})
		// Only the attempts up to now count. What the write replaces later, in a replay, has lost a conflict.
		for _, n := range k.stored {
			if n.Version == op.Result.Version {
				k.overwritten = append(k.overwritten, n.Found)
			}
		}
	}
}

// committed records the write of a program, which the owner on h has just committed.
func (c *returnedCheck) committed(h *Host, key []byte) {
	record, err := c.whole(key, storedOn(h))
	if err != nil {
		c.fail(key, "%s has committed a change of a torn collection: %v", h.addr, err)
	}
	k := c.key(key)
	k.acked = append(k.acked, record)
}

type recordSource func(at ring.ID, key []byte) (node.Record, error)

func storedOn(h *Host) recordSource {
	return func(at ring.ID, key []byte) (node.Record, error) {
		r, _, err := h.Store().GetAt(at, key)
		return r, err
	}
}

// whole returns the record of a key, in which the elements replace the head of a large collection.
func (c *returnedCheck) whole(key []byte, from recordSource) (node.Record, error) {
	get := func(key []byte) (node.Record, node.Answer) {
		r, err := from(c.r.w.options.Placement.Of(key), key)
		return r, node.Answer{Result: node.Result{Found: r.Exists(), Value: r.Value, Form: r.Form, Version: r.Version}, Err: err}
	}
	record, head := get(key)
	all, err := collection.Whole(func(ops []node.Op) []node.Answer {
		answers := make([]node.Answer, len(ops))
		for i := range ops {
			_, answers[i] = get(ops[i].Key)
		}
		return answers
	}, key, head.Result)
	record.Value = all.Value
	return record, cmp.Or(head.Err, err)
}

func (c *returnedCheck) fail(key []byte, format string, args ...any) {
	c.r.checker.report(checkReturned, fmt.Sprintf("%q: ", key)+fmt.Sprintf(format, args...))
}

// judge checks the stores of a ring that has recovered. It does nothing if a disk has not come back.
func (c *returnedCheck) judge() {
	aside := make(map[string][]node.Record)
	for _, h := range c.r.w.Hosts() {
		if h.generation > 0 || h.incarnation > 0 && !h.Running() && !h.trait().departed {
			return
		}
		for _, head := range h.setAside() {
			record, err := c.whole(head.Key, func(at ring.ID, key []byte) (node.Record, error) {
				if bytes.Equal(key, head.Key) {
					return head, nil
				}
				return h.traits.archive.Get(at, key)
			})
			if err == nil { // a torn copy counts for nothing
				aside[string(head.Key)] = append(aside[string(head.Key)], record)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(c.keys)) {
		key := []byte(name)
		owner, _ := numberOf(c.r.oracle.Group(c.r.w.options.Placement.Of(key), 1)[0].Addr)
		served, err := c.whole(key, storedOn(c.r.w.hosts[owner]))
		if err != nil {
			c.fail(key, "version %v cannot be read, although all disks are back: %v", served.Version, err)
		}
		c.judgeKey(key, &served, aside[name])
		if c.r.offline != nil {
			c.r.offline.judgeConflicts(key, aside[name])
		}
	}
}

func (c *returnedCheck) judgeKey(key []byte, served *node.Record, aside []node.Record) {
	k := c.key(key)
	written := slices.ContainsFunc(k.given, func(n node.Note) bool { return forced.SameWrite(n.Version, served.Version) })
	if !written && !served.Version.IsZero() {
		c.fail(key, "the ring has version %v, which belongs to no write", served.Version)
	}
	for _, w := range k.acked {
		same := func(v node.Version) bool { return forced.SameWrite(v, w.Version) }
		holds := func(r node.Record) bool {
			return same(r.Version) && r.Tombstone == w.Tombstone && bytes.Equal(r.Value, w.Value)
		}
		expired := c.r.w.mayHaveExpired(&w, c.r.w.now)
		switch {
		case same(served.Version):
			if !holds(*served) && !expired {
				c.fail(key, "the ring has version %v with other contents than were acknowledged", w.Version)
			}
		case w.Version.Newer(served.Version):
			c.fail(key, "the ring has version %v, although all disks are back and version %v was acknowledged", served.Version, w.Version)
		case !w.Tombstone && !expired && !slices.ContainsFunc(k.overwritten, same) && !slices.ContainsFunc(aside, holds):
			c.fail(key, "version %v was acknowledged and has lost a conflict, but is not set aside", w.Version)
		}
	}
}
