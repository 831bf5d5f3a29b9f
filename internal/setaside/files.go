package setaside

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// A replica receives the manifest of a chunked value, its blocks and the deletes of the old blocks in any order. A peer
// that loses its network meanwhile would have neither value. It therefore saves the records that those writes replace,
// and serves them offline until its copy has the whole new value (mutant replacedDropped).
//
// The saved records are only a cache of what the ring has replaced. The peer gives them up when its replica needs the
// room, and after any error.

// quickCheckBytes limits the values whose blocks a write of the replica may read.
const quickCheckBytes = 16 << 20

// Replacing implements forced.Hooks.Replacing.
func (o *Offline) Replacing(records []node.Record) {
	var saved []entry
	for i := range records {
		next := &records[i]
		kind := keyspace.KindOf(next.Key)
		deletesPart := !next.Exists() && (kind == keyspace.Block || kind == keyspace.Upload)
		if !next.Manifest && !deletesPart || replacedDropped.on() {
			continue
		}
		old, err := o.Copy.Read(next.Place, next.Key)
		if err != nil || !old.Exists() || old.Form != node.Plain || old.Version == next.Version {
			continue
		}
		if deletesPart && o.partNeeded(&old) || !deletesPart && o.awaitsBlocks(next) {
			saved = append(saved, entry{Record: old})
		}
	}
	if len(saved) > 0 && !o.Copy.Full() {
		_ = o.replayer.archive.replaced.put(saved...) // The replica's write matters more.
	}
}

// saveReplayed keeps the saved records from being older than an offline write that is about to be dropped, because clients
// must read their own writes (mutant savedOutranksOwn). The copy has that write or a newer one. The write itself cannot
// wait for the copy to become whole, because that never happens if a block lies outside of it.
func (o *Offline) saveReplayed(write, copied *node.Record) error {
	replaced := &o.replayer.archive.replaced
	switch saved := o.saved(write.Place, write.Key); {
	case !saved.Exists(), !write.Version.Newer(saved.Version), savedOutranksOwn.on():
		return nil
	case write.Version == copied.Version, !write.Exists(), write.Form != node.Plain:
		return replaced.drop(entry{Record: saved})
	}
	if err := replaced.put(entry{Record: *write}); err != nil || !write.Manifest {
		return err
	}
	// The copy may lack the blocks too. Without them, DropReplaced gives the saved value up, so the replay need not wait.
	_ = o.eachBlock(write, func(keys [][]byte) error {
		var blocks []entry
		for _, key := range keys {
			if block, copied := o.block(key), o.part(key); block.Exists() && !copied.Exists() {
				blocks = append(blocks, entry{Record: block})
			}
		}
		return replaced.put(blocks...)
	})
	return nil
}

// awaitsBlocks reports whether the value that a manifest replaces has to be saved. If an earlier one is saved already,
// the replaced value is not known to be whole.
func (o *Offline) awaitsBlocks(manifest *node.Record) bool {
	if saved := o.saved(manifest.Place, manifest.Key); saved.Exists() {
		return false
	}
	size, _ := keyspace.IndexBlocks(ring.Hash(manifest.Key), manifest.Value)
	return size > quickCheckBytes || !o.whole(manifest)
}

// partNeeded reports whether a block or an upload record belongs to the value that the peer would serve offline. Only the
// upload record leads from a block to the user's key.
func (o *Offline) partNeeded(part *node.Record) bool {
	hash := ownerOf(part.Key)
	var upload struct {
		Key []byte `json:"key"`
	}
	if err := json.Unmarshal(o.part(keyspace.UploadOf(hash)).Value, &upload); err != nil || ring.Hash(upload.Key) != hash {
		return false
	}
	current, _ := o.Copy.Read(o.replayer.server.Placement().Of(upload.Key), upload.Key)
	served := o.readable(current)
	blocks := keyspace.BlocksWith(part.Key) // empty for the upload record
	return served.Manifest && (blocks == "" || blocks == keyspace.BlocksOf(hash, served.Value))
}

// saved returns the replaced record of a key, or the zero Record.
func (o *Offline) saved(at ring.ID, key []byte) (record node.Record) {
	replaced := &o.replayer.archive.replaced
	if replaced.count.Load() > 0 {
		_ = replaced.share(false, func(store node.Store) (err error) {
			record, _, err = store.GetAt(at, key)
			return err
		})
	}
	return record
}

// part returns a block or an upload record of the copy. It is saved before it is deleted, so this order misses none.
func (o *Offline) part(key []byte) node.Record {
	at := o.replayer.server.Placement().Of(key)
	if record, _ := o.Copy.Read(at, key); record.Exists() {
		return record
	}
	return o.saved(at, key)
}

// whole reports whether the peer has all blocks of a record's value. It reads them.
func (o *Offline) whole(r *node.Record) bool {
	if !r.Manifest {
		return true
	}
	missing := func(key []byte) bool { return o.part(key).Version.IsZero() }
	_, indexes := keyspace.IndexBlocks(ring.Hash(r.Key), r.Value)
	for _, key := range indexes {
		index := o.part(key)
		if !index.Exists() || slices.ContainsFunc(keyspace.BlocksIn(key, index.Value), missing) {
			return false
		}
	}
	return true
}

// readable returns what the peer serves in place of the newest record that it has of a key.
func (o *Offline) readable(newest node.Record) node.Record {
	deletedBlock := keyspace.KindOf(newest.Key) == keyspace.Block && !newest.Exists()
	if !newest.Manifest && !deletedBlock {
		return newest
	}
	if saved := o.saved(newest.Place, newest.Key); saved.Exists() {
		return saved
	}
	return newest
}

// shown is like readable, for the results of Offline.newest. An offline write stands in for an incomplete value too, if it is
// newer than the saved one, because clients must read their own writes (mutant savedOutranksOwn).
func (o *Offline) shown(newest, own node.Record) node.Record {
	if own.Exists() && own.Version == newest.Version {
		return newest
	}
	if own.Exists() && newest.Tombstone && keyspace.KindOf(own.Key) == keyspace.Block { // The ring has freed it.
		return own
	}
	shown := newest
	if newest.Manifest { // It may be an answer of the ring that the copy has yet to receive.
		copied, _ := o.Copy.Read(newest.Place, newest.Key)
		if copied.Exists() && copied.Form == node.Plain && newest.Version.Newer(copied.Version) && !o.whole(&newest) {
			shown = copied
		}
	}
	shown = o.readable(shown)
	if shown.Version != newest.Version && own.Version.Newer(shown.Version) && !savedOutranksOwn.on() {
		return own
	}
	return shown
}

// DropReplaced removes the saved records that are no longer needed, until ctx ends. A round may read whole values, so the
// pause grows with its duration.
func (o *Offline) DropReplaced(ctx context.Context) {
	replaced, runtime := &o.replayer.archive.replaced, o.replayer.server.Runtime
	for pause := poll; runtime.Sleep(ctx, pause) == nil; {
		if pause = poll; replaced.size() == 0 || o.replayer.server.Placement() == ring.Unplaced {
			continue
		}
		began := runtime.Now()
		err := replaced.scan(ring.FullArc(), func(entries []entry) error {
			return replaced.drop(slices.DeleteFunc(entries, o.stillNeeded)...)
		})
		giveUp := err != nil || o.Copy.Full()
		_, _ = replaced.removeIf(func(records int64) bool { return records == 0 || giveUp }) // The next round tries again.
		pause = min(max(poll, 10*runtime.Now().Sub(began)), tornPause)
	}
}

func (o *Offline) stillNeeded(saved entry) bool {
	current, _ := o.Copy.Read(saved.Place, saved.Key)
	switch {
	case current.Version == saved.Version: // The replica's write may be in flight.
		return true
	case !saved.Manifest && isChunked(&saved.Record):
		return !current.Exists() && o.partNeeded(&saved.Record)
	}
	return !o.whole(&current) && o.whole(&saved.Record)
}
