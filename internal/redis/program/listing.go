package program

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// This file runs KEYS, SCAN, DBSIZE and RANDOMKEY inside a script or a transaction of a single-shard database. No other
// write to the database can happen during a batch, so the stored keys together with the batch's own changes are a
// snapshot. The listed keys do not become part of the batch, because its journal would have to name them all.

const (
	// maxListed limits the keys that one program may examine, because the database serves nobody else meanwhile.
	maxListed = 100_000
	// minPage is how many records a page of SCAN examines at least. A request to the replicas lists that many anyway.
	minPage = 500
)

const (
	errListsRing redis.Error = "ERR This Redis command is not allowed from script, except in a single-shard database: " +
		"select one of the databases 16 to 31, or connect to the --resp-single port"
	errListsTooMany redis.Error = "ERR a script or transaction can examine at most 100,000 keys with KEYS, SCAN, DBSIZE " +
		"and RANDOMKEY; call SCAN from the client instead"
)

// A SCAN cursor of a single-shard database is the first 53 bits in which the ring positions of its keys differ. It has
// no more bits because some clients store it in a float64.
const (
	cursorBits = 53
	tagBytes   = 6 // of a ring position; see ring.Placement.Of
)

// ShardCursor returns the SCAN cursor for the position of a key in a single-shard database.
func ShardCursor(place ring.ID) uint64 {
	return binary.BigEndian.Uint64(place[tagBytes:]) >> (64 - cursorBits)
}

// ShardRange returns the key range that a SCAN of the single-shard database with that prefix has yet to visit.
func ShardRange(prefix string, cursor uint64) ring.Arc {
	arc, _ := ring.BySlot.TagArc([]byte(prefix))
	if cursor > 0 {
		binary.BigEndian.PutUint64(arc.After[tagBytes:], cursor<<(64-cursorBits))
		arc.After = arc.After.Prev()
	}
	return arc
}

// listsKeys reports whether a lowercase name is that of a command of this file.
func listsKeys(name []byte) bool {
	switch string(name) {
	case "keys", "scan", "dbsize", "randomkey":
		return true
	}
	return false
}

// list runs a command for which listsKeys is true.
func (b *batch) list(w *redis.Reply, name string, args [][]byte) error {
	prefix := b.current.step.Prefix
	switch {
	case name == "keys" && len(args) != 2, name == "scan" && len(args) < 2, name != "keys" && name != "scan" && len(args) != 1:
		return ErrArity
	case !singleShard(prefix) || b.cfg.List == nil:
		return errListsRing
	}
	// The bare prefix stands for the whole database. The client needs read access to it, and reading it tells Probe
	// where the program belongs.
	if err := b.allowRead([]byte(prefix)); err != nil {
		return err
	}
	if _, err := b.entry([]byte(prefix)); err != nil {
		return err
	}
	switch name {
	case "scan":
		return b.scan(w, args)
	case "randomkey":
		return b.randomKey(w)
	case "dbsize":
		n, err := b.size()
		if err == nil {
			w.Integer(n)
		}
		return err
	}
	names, _, err := b.page(0, 0, selection{like: &redis.Matcher{Pattern: append([]byte{}, args[1]...)}})
	if err == nil {
		w.Bulks(names)
	}
	return err
}

// size returns the number of keys in the database. It lists them only if the owner has no count.
func (b *batch) size() (int64, error) {
	if err := b.writeJournaled(); err != nil {
		return 0, err
	}
	prefix := []byte(b.current.step.Prefix)
	var known [][]byte // the keys whose state in the batch overrides the stored one
	var existing, others int64
	for _, e := range b.entries {
		if !bytes.HasPrefix(e.key, prefix) || !e.isLoaded() && !e.deleted {
			continue
		}
		known = append(known, e.key)
		if e.isLoaded() && e.value.Exists() {
			existing++
		}
	}
	err := census.ErrUncounted
	if b.owner != nil {
		b.wait(func() { others, err = b.owner.CountOthers(keyspace.DatabaseOf(prefix), known) })
	}
	if errors.Is(err, census.ErrUncounted) {
		names, _, err := b.page(0, 0, selection{})
		return int64(len(names)), err
	}
	if err != nil {
		b.readErr = err
		return 0, err
	}
	return existing + others, b.checkTime()
}

// writeJournaled waits until the stores have the keys of the previous batch, which the owner's loop may not have
// written yet.
func (b *batch) writeJournaled() error {
	if b.owner != nil {
		b.wait(func() { b.readErr = b.owner.WriteJournaled() })
		return b.readErr
	}
	return nil
}

func (b *batch) scan(w *redis.Reply, args [][]byte) error {
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil {
		return redis.Error("ERR invalid cursor")
	}
	pattern, form, count, err := redis.ParseScan(args[2:])
	var names [][]byte
	var next uint64
	if err == nil && cursor < 1<<cursorBits {
		names, next, err = b.page(cursor, max(count, minPage), selection{&redis.Matcher{Pattern: pattern}, form})
	}
	if err != nil {
		return err
	}
	w.Array(2)
	w.Text(strconv.FormatUint(next, 10))
	w.Bulks(names)
	return nil
}

// randomKey picks a key of the first page that has any, starting at a random position.
func (b *batch) randomKey(w *redis.Reply) error {
	for _, cursor := range []uint64{b.tag.Uint64() >> (64 - cursorBits), 0} {
		for more := true; more; more = cursor != 0 {
			names, next, err := b.page(cursor, minPage, selection{})
			if err != nil {
				return err
			}
			if cursor = next; len(names) > 0 {
				w.Bulk(names[b.tag.Uint64()%uint64(len(names))])
				return nil
			}
		}
	}
	w.Null()
	return nil
}

// selection holds the options MATCH and TYPE. Its zero value selects all keys.
type selection struct {
	like *redis.Matcher
	form string
}

func (s selection) hasName(name []byte) bool { return s.like == nil || s.like.Match(name) }

func (s selection) hasType(form node.Form) bool {
	return s.form == "" || s.form == redis.TypeName(form)
}

// page examines about count records from a cursor on, or all of them if count is 0. It returns the names of the
// selected keys, and the next cursor, which is 0 at the end.
func (b *batch) page(cursor uint64, count int, wanted selection) (names [][]byte, next uint64, err error) {
	if err := b.writeJournaled(); err != nil {
		return nil, 0, err
	}
	prefix := []byte(b.current.step.Prefix)
	gets, next, err := b.candidates(prefix, cursor, count, wanted)
	if err != nil {
		return nil, 0, err
	}
	for some := range slices.Chunk(gets, minPage) {
		var answers []node.Answer
		b.wait(func() { answers = b.tag.Pages(some) })
		for i, a := range answers {
			if a.Err != nil {
				return nil, 0, a.Err
			}
			if a.Result.Found && wanted.hasType(a.Result.Form) {
				names = append(names, some[i].Key[len(prefix):])
			}
		}
		if err := b.checkTime(); err != nil {
			return nil, 0, err
		}
	}
	for _, e := range b.entries {
		name, inDatabase := bytes.CutPrefix(e.key, prefix)
		if !e.isLoaded() || !inDatabase || !e.value.Exists() || !wanted.hasType(e.value.Form()) || !wanted.hasName(name) {
			continue
		}
		if at := ShardCursor(ring.BySlot.Of(e.key)); at >= cursor && (next == 0 || at < next) {
			names = append(names, name)
		}
	}
	if wanted.like != nil {
		err = wanted.like.Err()
	}
	return names, next, err
}

// candidates lists the stored keys for page. It returns a read for each one that has a selected name and is not in the
// batch, since a listed key may have expired or been deleted.
func (b *batch) candidates(prefix []byte, cursor uint64, count int, wanted selection) (gets []node.Op, next uint64, err error) {
	x, ctx := &b.current, b.ctx
	if x.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, x.Timeout-b.tag.Now().Sub(x.began))
		defer cancel()
	}
	var refused error
	records, last := 0, cursor
	visit := func(key []byte) bool {
		if records++; count > 0 && records >= count { // a page does not end between keys with the same cursor
			at := ShardCursor(ring.BySlot.Of(key))
			if records > count && at != last {
				next = at
				return false
			}
			last = at
		}
		name, inDatabase := bytes.CutPrefix(key, prefix)
		if !inDatabase {
			return true
		}
		if x.listed++; x.listed > maxListed {
			refused = errListsTooMany
		} else if e := b.find(key); wanted.hasName(name) && (e == nil || !e.isLoaded() && !e.deleted) {
			gets = append(gets, node.Op{Kind: node.OpGet, Key: key, Bare: true})
			refused = b.memory.Take(len(key) + listedBytes)
		}
		return refused == nil
	}
	b.wait(func() { err = b.cfg.List(ctx, ShardRange(string(prefix), cursor), visit) })
	if err != nil && ctx.Err() != nil {
		err = ErrTooSlow
	} else if err != nil {
		err = fmt.Errorf("%w: cannot list the keys: %v", node.ErrConsistency, err)
	}
	return gets, next, cmp.Or(refused, err)
}

// listedBytes is the memory of a listed key, besides its name.
const listedBytes = 256
