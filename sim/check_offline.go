package sim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// The checks of Config.WorkOffline apply together with checkReturned, which covers what becomes of offline writes.
// docs/internals/simulator-checks.md states them in full.
const (
	// checkOwnWrites: the clients of a peer read their offline writes, or newer ones.
	checkOwnWrites = "OwnWrites"
	// checkOffline: an offline get returns what was written, and "not found" only if the peer's copy proves that.
	checkOffline = "Offline"
	// checkFullCopy: in a ring of up to Config.Replicas peers, a peer that has had every key can always serve every key.
	checkFullCopy = "FullCopy"
	// checkQuorumKept: a returning peer takes nothing from a ring that has kept its quorum; see check_offline_quorum.go.
	checkQuorumKept = "QuorumKept"
)

// offlineSample is how often the checks look at the peers.
const offlineSample = 500 * time.Millisecond

// offlineCheck is the state of these checks.
type offlineCheck struct {
	r     *runner
	keys  map[string]*offlineKey
	begun map[int]offlineDebt // by Operation.Number
	full  map[*Host]bool      // the peers that have had a copy of every key
	sides sides

	forced []ring.Arc // of all forced elections

	held         []holdings              // of the last minute, oldest first
	offlineSince map[*Host]time.Duration // zero unless the peer works offline
}

// offlineKey is what the clients of all peers know of a key.
type offlineKey struct {
	own    map[*Host]node.Version   // each peer's last acknowledged offline write
	served map[branch]node.Version  // the newest version that the ring has returned or acknowledged
	built  map[node.Version]bool    // the ring's versions that an offline write has overwritten
	wrote  map[*Host][]node.Version // all offline writes

	exists  bool    // the ring has acknowledged a write
	unaware []*Host // the peers that had a copy before that, and have not received the key since
}

// offlineDebt is what an operation must not fall behind, as of its start.
type offlineDebt struct {
	own      node.Version
	waiting  bool // the peer had writes to replay
	known    bool // the key existed, and the peer had no copy from before that
	branches []branch
	served   []node.Version // on the branch of each host
}

// newOfflineCheck adds its hooks to those of the runner's other checks.
func newOfflineCheck(r *runner, o *Options) *offlineCheck {
	c := &offlineCheck{r: r, keys: make(map[string]*offlineKey), begun: make(map[int]offlineDebt), full: make(map[*Host]bool), sides: make(sides)}
	c.offlineSince = make(map[*Host]time.Duration)
	deeded := o.Deeded
	o.applying, o.wroteOffline, o.forcing = c.applying, c.wrote, c.forcing
	o.settingAside = func(h *Host) { c.full[h] = false } // Until its refill, the peer serves only the records that it has.
	o.Deeded = func(h *Host) {
		deeded(h)
		if len(r.hosts) > 0 && len(r.hosts) <= r.s.Node.Replicas {
			h.Go(func() { c.checkCopy(h) })
		}
	}
	return c
}

func (c *offlineCheck) key(name []byte) *offlineKey {
	k := c.keys[string(name)]
	if k == nil {
		k = &offlineKey{
			own: make(map[*Host]node.Version), served: make(map[branch]node.Version),
			built: make(map[node.Version]bool), wrote: make(map[*Host][]node.Version),
		}
		c.keys[string(name)] = k
	}
	return k
}

func (c *offlineCheck) fail(check string, op *Operation, format string, args ...any) {
	what := fmt.Sprintf("%s of %q on %s, begun at %v (offline: %v), ", op.Kind, op.Key, addrOf(op.From), op.Begin, op.Result.Offline)
	c.r.checker.report(check, what+fmt.Sprintf(format, args...), op.From)
}

// storedPromise returns the promise on a host's disk for a ring position, or the zero Promise.
func storedPromise(h *Host, at ring.ID) node.Promise {
	promises, _ := h.Store().Deeds() // a store in memory never fails
	if i := slices.IndexFunc(promises, func(d node.Promise) bool { return d.Arc.Contains(at) }); i >= 0 {
		return promises[i]
	}
	return node.Promise{}
}

// plain reports whether an operation is a get, put or delete.
func plain(op *Operation) bool { return op.Kind == OpGet || op.Kind == OpPut || op.Kind == OpDelete }

func (c *offlineCheck) began(op *Operation) {
	if !plain(op) {
		return
	}
	k, from := c.key(op.Key), c.r.w.Host(op.From)
	d := offlineDebt{own: k.own[from], waiting: from.traits.archive.OfflineWrites() > 0, known: k.exists && !slices.Contains(k.unaware, from)}
	for _, h := range c.r.w.hosts {
		b := c.branchOf(h, op.ID)
		d.branches, d.served = append(d.branches, b), append(d.served, k.served[b])
	}
	c.begun[op.Number] = d
}

func (c *offlineCheck) ended(op *Operation) {
	d, judged := c.begun[op.Number]
	delete(c.begun, op.Number)
	if !judged || op.Outcome != Done {
		return
	}
	k, r := c.key(op.Key), &op.Result
	// Once the ring has an offline write, it can lose it like any other.
	mayBeLost := !r.Offline && c.mayHaveLost(op.ID)
	if below(r.Version, d.own) && !mayBeLost {
		c.fail(checkOwnWrites, op, "has version %v, although this peer had acknowledged the offline write %v", r.Version, d.own)
	}
	switch {
	case !r.Offline:
		c.checkServed(k, op, &d)
		if op.Kind != OpGet && !k.exists {
			k.exists, k.unaware = true, slices.DeleteFunc(slices.Clone(c.r.w.hosts), func(h *Host) bool {
				stored, _ := h.Store().VersionAt(op.ID, op.Key) // a store in memory never fails
				return storedPromise(h, op.ID).Filled.IsZero() || !stored.IsZero()
			})
		}
	case op.Kind == OpGet:
		c.checkOfflineGet(op, &d)
	case r.Version.Newer(k.own[c.r.w.Host(op.From)]):
		k.own[c.r.w.Host(op.From)] = r.Version
	}
}

// below reports whether version v belongs to an older write than least.
func below(v, least node.Version) bool { return least.Newer(v) && !forced.SameWrite(v, least) }

// checkOfflineGet compares a result with the write of its version. A result without a version says that the key has
// never existed. That must have been true when the peer got its copy, unless the ring has lost the key since.
func (c *offlineCheck) checkOfflineGet(op *Operation, d *offlineDebt) {
	r := &op.Result
	if r.Version.IsZero() && (r.Found || d.known && !c.mayHaveLost(op.ID)) {
		c.fail(checkOffline, op, "has found no record, although this peer has no copy from before the first write")
	}
	for _, w := range c.r.returned.key(op.Key).acked {
		expired := c.r.w.mayHaveExpired(&w, op.End) || w.Expires != 0 && c.r.w.clocks.mayHide(op)
		wrong := r.Found && (w.Tombstone || !bytes.Equal(r.Value, w.Value)) || !r.Found && !w.Tombstone && !expired
		if w.Version == r.Version && wrong {
			c.fail(checkOffline, op, "returned version %v with other contents than were acknowledged", r.Version)
		}
	}
}

// applying is Options.applying.
func (c *offlineCheck) applying(h *Host, records []node.Record) {
	c.r.returned.applying(h, records)
	for i := range records {
		if k := c.keys[string(records[i].Key)]; k != nil {
			k.unaware = slices.DeleteFunc(k.unaware, func(other *Host) bool { return other == h })
		}
	}
}

// wrote is Options.wroteOffline.
func (c *offlineCheck) wrote(h *Host, record, replaced *node.Record) {
	k, previous := c.key(record.Key), replaced.Version
	switch given := c.r.returned.key(record.Key).given; {
	case previous.Newer(record.Version):
		c.redated(h, replaced, record)
		return
	case slices.ContainsFunc(given, func(n node.Note) bool { return n.Version == record.Version }):
		c.copied(h, record)
		return
	}
	c.r.returned.wroteOffline(h, record, previous)
	stored, _ := h.Store().VersionAt(record.Place, record.Key) // a store in memory never fails
	if stored.Newer(previous) && !slices.Contains(k.wrote[h], stored) {
		k.built[stored] = true
	}
	k.wrote[h] = append(k.wrote[h], record.Version)
}

// judgeConflicts checks that a key without a forced election has no needless conflicts. It has none if nobody wrote it
// offline. If one peer did, the values that this peer has overwritten are no conflicts.
func (c *offlineCheck) judgeConflicts(key []byte, aside []node.Record) {
	k := c.key(key)
	for i := range aside {
		needless := len(k.wrote) == 0 || len(k.wrote) == 1 && k.built[aside[i].Version]
		if needless && !c.wasForced(c.r.w.options.Placement.Of(key)) {
			c.r.returned.fail(key, "version %v is set aside, although no write conflicts with it", aside[i].Version)
		}
	}
}

// sample looks at the peers, now and until the end of the run.
func (c *offlineCheck) sample() {
	c.sides.update(c.r)
	for _, h := range c.r.w.hosts {
		if !awake(h) || !h.traits.offline.Copy.Offline() {
			c.offlineSince[h] = 0
		} else if c.offlineSince[h] == 0 {
			c.offlineSince[h] = c.r.w.now
		}
		if awake(h) && !c.full[h] && len(c.r.hosts) <= c.r.s.Node.Replicas { // The first copy may need no change of a promise.
			h.Go(func() { c.checkCopy(h) })
		}
	}
	c.r.w.At(c.r.w.now+offlineSample, c.sample)
}

// checkCopy asks whether a peer could serve every key if it lost its network now.
func (c *offlineCheck) checkCopy(h *Host) {
	_, err := h.traits.offline.Copy.List(ring.FullArc(), node.Cursor{}, 1)
	if c.full[h] && errors.Is(err, forced.ErrNoCopy) {
		c.r.checker.report(checkFullCopy, h.addr+" has had a copy of every key, but can no longer serve them all offline", h.Number())
	}
	c.full[h] = c.full[h] || err == nil
}
