package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/cockroachdb/pebble/v2"

	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// A Pebble store keeps its hash tree in memory. The disk holds a checkpoint of the tree, and a journal of the deltas
// since that checkpoint. Each commit adds one journal entry in the same batch as its records, so the journal and the
// records agree after a crash. See docs/decisions/0007-hash-tree.md for the rejected alternatives.
//
//	0x00 'c'                          checkpoint: treeFormat | generation (8) | journal number (8) | CRC-32C of that and the tree (4)
//	0x00 't' generation (8) page (4)  the stored form of the tree, in pages
//	0x00 'j' number (8)               the deltas of a commit, each: first digits of the identifier (8) | sum (8) | count (4)
//
// All integers are big endian. The current tree is the checkpoint plus all journal entries with a higher number.
var checkpointKey = []byte{metaSpace, 'c'}

const (
	treeFormat byte = 1
	pageSpace  byte = 't'
	entrySpace byte = 'j'
	pageBytes       = 64 << 10
	// minJournal is the minimum number of commits between two periodic checkpoints. See journalLimit.
	minJournal = 1 << 16
	// laneCount is the number of lanes. Commits are spread over several locks so that they do not contend for one.
	laneCount = 16
)

// treeState is the hash tree of a Pebble store, and the state for maintaining it.
//
// A commit holds the read lock of one lane while it makes its records visible and adds its deltas. A goroutine that
// holds the write locks of all lanes (see pause) therefore sees a tree that agrees with the records, and may change the
// tree's shape.
type treeState struct {
	root       *block
	lanes      [laneCount]lane
	number     atomic.Uint64 // number of the latest journal entry
	saved      atomic.Uint64 // number of the latest journal entry that the checkpoint includes
	recounts   sync.Mutex    // serializes recounts
	watch      *watch        // collects the deltas of the leaf being recounted; changed with all lanes held
	toRecount  chan due      // leaves that have too many records or contain corrupt data
	overflowed atomic.Bool   // a request was dropped because toRecount was full
	// due signals that the journal is long enough for a checkpoint.
	due chan struct{}

	generation uint64 // of the current checkpoint; only one goroutine at a time writes checkpoints

	mu    sync.Mutex
	asked map[site]bool // the leaves that are in toRecount
	// unsure maps each leaf that contains corrupt data to the location of that data. The contents of a corrupt block
	// are unknown, so a write to such a leaf cannot tell which version it replaces. The leaf is therefore recounted
	// after writes.
	unsure  map[site][]damage
	unsures atomic.Int32 // len(unsure)
}

// due is a request to recount a leaf.
type due struct {
	prefix uint64 // any prefix within the leaf
	at     site
}

// damage is an unreadable range of disk keys. It includes from and excludes after.
type damage struct{ from, after string }

// lane is a lock that is padded to fill a cache line.
type lane struct {
	sync.RWMutex
	_ [64 - unsafe.Sizeof(sync.RWMutex{})%64]byte
}

// watch collects the deltas that are committed to a leaf during its recount.
type watch struct {
	at     site
	mu     sync.Mutex
	deltas []delta
}

func (t *treeState) pause() {
	for i := range t.lanes {
		t.lanes[i].Lock()
	}
}

func (t *treeState) resume() {
	for i := range t.lanes {
		t.lanes[i].Unlock()
	}
}

// add applies the deltas of a commit to the tree, and requests any recount or checkpoint that has become due. The
// caller holds the commit's lane.
func (t *treeState) add(deltas []delta) {
	fork, forkAt := t.root, site{}
	if len(deltas) > 1 {
		fork, forkAt = fork.addShared(forkAt, deltas)
	}
	for _, d := range deltas {
		leaf, at := fork.add(forkAt, d)
		if w := t.watch; w != nil && w.at.holds(d.prefix) {
			w.mu.Lock()
			w.deltas = append(w.deltas, d)
			w.mu.Unlock()
		}
		if leaf.crowded(at) || (t.unsures.Load() > 0 && t.isUnsure(at)) {
			t.ask(due{d.prefix, at})
		}
	}
	if t.number.Load()-t.saved.Load() >= t.journalLimit() {
		select {
		case t.due <- struct{}{}:
		default:
		}
	}
}

// journalLimit returns the journal length at which a checkpoint is due. The limit is proportional to the size of a
// checkpoint. Checkpoints therefore cost only a few bytes per write, and replaying the journal after a crash takes a
// fraction of the time of reading all records.
func (t *treeState) journalLimit() uint64 { return max(minJournal, uint64(t.root.count.Load())/8) }

// journal adds a journal entry with the given deltas to a batch.
func (t *treeState) journal(b *pebble.Batch, deltas []delta) error {
	op := b.SetDeferred(len(checkpointKey)+8, len(deltas)*deltaBytes)
	appendMetaKey(op.Key[:0], entrySpace, t.number.Add(1))
	for i, d := range deltas {
		at := op.Value[i*deltaBytes:]
		binary.BigEndian.PutUint64(at, d.prefix)
		binary.BigEndian.PutUint64(at[8:], d.hash)
		binary.BigEndian.PutUint32(at[16:], uint32(int32(d.count)))
	}
	return op.Finish()
}

const deltaBytes = 8 + 8 + 4

func decodeDelta(raw []byte) delta {
	return delta{
		prefix: binary.BigEndian.Uint64(raw), hash: binary.BigEndian.Uint64(raw[8:]), count: int64(int32(binary.BigEndian.Uint32(raw[16:]))),
	}
}

func appendMetaKey(dst []byte, space byte, number uint64) []byte {
	return binary.BigEndian.AppendUint64(append(dst, metaSpace, space), number)
}

// openTree loads the tree from disk. If the stored tree is missing or corrupt, openTree rebuilds it from the records.
func (p *Pebble) openTree() error {
	p.tree.toRecount, p.tree.due = make(chan due, 1024), make(chan struct{}, 1)
	p.tree.asked, p.tree.unsure = make(map[site]bool), make(map[site][]damage)
	known, err := p.readTree()
	switch {
	case known:
		return nil
	case errors.Is(err, errTree), isCorrupt(err):
		p.countCorrupt(err)
		p.opts.Log.Error().Err(err).Str("dir", p.dir).Msg("the hash tree is corrupt; rebuilding it from the records")
	case err != nil:
		return err
	}
	return p.buildTree()
}

// readTree loads the checkpoint and replays the journal. The boolean result is false if the checkpoint is missing or
// unreadable. A missing checkpoint is not an error.
func (p *Pebble) readTree() (known bool, err error) {
	p.tree.root = new(block)
	note, closer, err := p.db.Get(checkpointKey)
	switch {
	case err == nil:
		err = errors.Join(p.loadTree(note), closer.Close())
		known = err == nil
	case errors.Is(err, pebble.ErrNotFound):
		err = nil
	}
	if failed := p.replayJournal(known); failed != nil {
		return false, failed
	}
	return known, err
}

// loadTree loads a checkpoint. The argument is the value of checkpointKey, which describes that checkpoint.
func (p *Pebble) loadTree(note []byte) error {
	if len(note) != 1+8+8+4 || note[0] != treeFormat {
		return fmt.Errorf("%w: its checkpoint %x is invalid", errTree, note)
	}
	p.tree.generation = binary.BigEndian.Uint64(note[1:])
	p.tree.saved.Store(binary.BigEndian.Uint64(note[9:]))
	p.tree.number.Store(p.tree.saved.Load())
	var stored []byte
	err := p.eachMeta(appendMetaKey(nil, pageSpace, p.tree.generation), appendMetaKey(nil, pageSpace, p.tree.generation+1),
		func(_, page []byte) error {
			stored = append(stored, page...)
			return nil
		})
	if err != nil {
		return err
	}
	if checksum(note[:17], stored) != binary.BigEndian.Uint32(note[17:]) {
		return fmt.Errorf("%w: its checksum does not match", errTree)
	}
	rest, err := p.tree.root.load(stored, 0)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("%w: it ends with %d unexpected bytes", errTree, len(rest))
	}
	return err
}

// replayJournal finds the number of the latest journal entry. If a checkpoint has been loaded (known), it also applies
// the entries after the checkpoint to the tree.
func (p *Pebble) replayJournal(known bool) error {
	began, entries := time.Now(), 0
	err := p.eachMeta(appendMetaKey(nil, entrySpace, 0), []byte{metaSpace, entrySpace + 1}, func(key, value []byte) error {
		number := binary.BigEndian.Uint64(key[2:])
		p.tree.number.Store(max(number, p.tree.number.Load()))
		if !known || number <= p.tree.saved.Load() {
			return nil
		}
		entries++
		for ; len(value) >= deltaBytes; value = value[deltaBytes:] {
			p.tree.root.add(site{}, decodeDelta(value))
		}
		return nil
	})
	if entries > 0 {
		p.opts.Log.Info().Int("commits", entries).Dur("took", time.Since(began)).Msg("brought the hash tree up to date after a crash")
	}
	return err
}

// eachMeta visits the metadata keys from lower up to, but excluding, upper.
func (p *Pebble) eachMeta(lower, upper []byte, visit func(key, value []byte) error) error {
	it, err := p.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = visit(it.Key(), value)
		}
	}
	return errors.Join(err, it.Error(), it.Close())
}

// buildTree builds the tree from the records. It runs only while the store opens, without concurrent access.
func (p *Pebble) buildTree() error {
	began := time.Now()
	var build treeBuilder
	err := p.scan(place{}, ring.ID{}.Prev(), func(id ring.ID, key []byte, h head) bool {
		build.add(deltaOf(id, key, kv.Version{}, h.version))
		return true
	}, p.recordDamage) // the next read of the corrupt data triggers a recount of its leaf
	if err != nil {
		return err
	}
	p.tree.root = &build.root
	// Delete the whole journal, which belongs to the previous tree. The checkpoint below deletes only the entries up to
	// the latest known number, and a corrupt journal may contain entries with higher numbers.
	if err := p.db.DeleteRange(appendMetaKey(nil, entrySpace, 0), []byte{metaSpace, entrySpace + 1}, pebble.NoSync); err != nil {
		return err
	}
	if n := build.root.count.Load(); n > 0 {
		p.opts.Log.Info().Int64("records", n).Dur("took", time.Since(began)).Str("dir", p.dir).Msg("built the missing hash tree")
	}
	return p.checkpoint()
}

// checkpoint writes the tree to disk, and deletes the previous checkpoint and the journal entries that the new one
// includes.
func (p *Pebble) checkpoint() error {
	t := &p.tree
	t.recounts.Lock() // joinAll must not merge a leaf that is being recounted
	t.pause()
	t.root.joinAll()
	stored, number := t.root.append(nil), t.number.Load()
	t.resume()
	t.recounts.Unlock()
	generation := t.generation + 1
	note := binary.BigEndian.AppendUint64([]byte{treeFormat}, generation)
	note = binary.BigEndian.AppendUint64(note, number)
	note = binary.BigEndian.AppendUint32(note, checksum(note, stored))
	// Delete any pages that a crash during an earlier checkpoint has left behind.
	if err := p.db.DeleteRange(appendMetaKey(nil, pageSpace, generation), []byte{metaSpace, pageSpace + 1}, pebble.NoSync); err != nil {
		return err
	}
	for i := uint32(0); len(stored) > 0; i++ {
		page := stored[:min(pageBytes, len(stored))]
		key := binary.BigEndian.AppendUint32(appendMetaKey(nil, pageSpace, generation), i)
		if err := p.db.Set(key, page, pebble.NoSync); err != nil {
			return err
		}
		stored = stored[len(page):]
	}
	b := p.db.NewBatch()
	err := errors.Join(
		b.Set(checkpointKey, note, nil),
		b.DeleteRange([]byte{metaSpace, pageSpace}, appendMetaKey(nil, pageSpace, generation), nil),
		b.DeleteRange([]byte{metaSpace, entrySpace}, appendMetaKey(nil, entrySpace, number+1), nil),
		b.Delete(oldCountKey, nil),
	)
	if err == nil {
		// No sync is needed. The log is sequential, so if this batch survives a crash, the pages before it do too.
		err = b.Commit(pebble.NoSync)
	}
	if err = errors.Join(err, b.Close()); err != nil {
		return err
	}
	t.generation = generation
	t.saved.Store(number)
	return nil
}

// oldCountKey holds the number of records in data format 1, which has no hash tree.
var oldCountKey = []byte{metaSpace, 'n'}
