package resp

import (
	"context"
	"math"
	"math/rand/v2"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc/door"
)

// The commands that list or count the keys of a single-shard database visit only the key range of its tag, and so only
// its replicas. Inside a script or a transaction, the owner runs them; see package program.

// cursorAt returns the SCAN cursor for a position in the selected database.
func (s *session) cursorAt(place ring.ID) uint64 {
	if s.singleShard() {
		return program.ShardCursor(place)
	}
	return cursorOf(place)
}

// rangeFrom returns the key range that a SCAN of the selected database has yet to visit.
func (s *session) rangeFrom(cursor uint64) ring.Arc {
	if s.singleShard() {
		return program.ShardRange(s.prefix(), cursor)
	}
	return from(placeOf(cursor))
}

// walkDatabase is Door.walkAll for the key range of the selected database.
func (s *session) walkDatabase(ctx context.Context, wanted func([]byte) bool, fn func(part int, r node.Record) error) error {
	if !s.singleShard() {
		return s.door.walkAll(ctx, wanted, fn)
	}
	return s.door.walk(ctx, door.DatabaseArc(s.db), 0, wanted, func(r node.Record) error { return fn(0, r) })
}

// randomRange returns a small part of the selected database's key range, which starts at a random position.
func (s *session) randomRange() ring.Arc {
	cursor := rand.Uint64() >> (64 - cursorBits)
	if s.singleShard() {
		return s.rangeFrom(cursor)
	}
	return ring.Arc{After: placeOf(cursor), Through: placeOf(cursor).Add(partOf(1))}
}

// countShard counts the keys of a single-shard database. If there are more than limit, it extrapolates from the part
// of the key range that they occupy.
func (d *Door) countShard(ctx context.Context, db, limit int) (n census.Size, err error) {
	mine := func(key []byte) bool { return door.DatabaseOf(key) == db }
	err = d.walkMetadata(ctx, door.DatabaseArc(db), mine, func(r node.Record) error {
		if n.Keys == int64(limit) {
			factor := (1 << cursorBits) / float64(program.ShardCursor(r.Place)+1)
			n = census.Size{Keys: int64(math.Round(float64(n.Keys) * factor)), Expiring: int64(math.Round(float64(n.Expiring) * factor))}
			return errEnough
		}
		if n.Keys++; r.Expires != 0 {
			n.Expiring++
		}
		return nil
	})
	return n, err
}

// recountShards corrects an estimate for the whole ring, whose sample can miss a small single-shard database entirely.
func (d *Door) recountShards(ctx context.Context, all *census.Sizes, limit int) (err error) {
	var total int64
	for _, n := range all {
		total += n.Keys
	}
	for db := door.Databases; db < databases && total >= int64(limit) && err == nil; db++ {
		all[db], err = d.countShard(ctx, db, limit)
	}
	return err
}

// addListing adds KEYS or one of its relatives to the program of a transaction in a single-shard database, so that it
// sees exactly the commands before it. It reports false in any other case.
func (s *session) addListing(cmd *command, args [][]byte) bool {
	if cmd.mode&walksKeys == 0 || !s.pipeline.atomic || !s.singleShard() {
		return false
	}
	whole := wholeCommand{readOnly: true, Step: program.Step{Kind: program.Command, Args: s.pipeline.keep(args)}}
	s.pipeline.addWhole(s, cmd, wholeDatabase, whole)
	return true
}

// wholeDatabase is the key list of a step that names no key. The prefix of a single-shard database is enough to find
// the owner.
var wholeDatabase = [][]byte{nil}

// flushed returns the key ranges that FLUSHDB must visit, or FLUSHALL if all is set.
func (s *session) flushed(all bool) (arcs []ring.Arc) {
	switch {
	case !all:
		return []ring.Arc{door.DatabaseArc(s.db)}
	case !s.standalone:
		return []ring.Arc{ring.FullArc()}
	}
	for db := door.Databases; db < databases; db++ {
		arcs = append(arcs, door.DatabaseArc(db))
	}
	return arcs
}
