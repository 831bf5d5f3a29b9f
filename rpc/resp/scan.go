package resp

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chordkv/chord/internal/contract/census"
	"github.com/chordkv/chord/internal/redis"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/door"
)

var scanCommands = []command{
	{
		spec: spec{
			Name: "scan", Syntax: "cursor [MATCH pattern] [COUNT count] [TYPE type]", Arity: -2, Flags: redis.ReadOnly, Group: "generic", Since: "2.8.0",
			Differs: "returns each key only once, unless servers join or leave meanwhile",
		},
		mode: walksKeys, serve: scan,
	},
	{
		spec: spec{
			Name: "keys", Syntax: "pattern", Arity: 2, Flags: redis.ReadOnly, Group: "generic", Since: "1.0.0",
			Differs: "fails if the matching key names exceed 32 MiB in total; use `SCAN` instead",
		},
		mode: walksKeys, serve: allNames,
	},
	{spec: spec{Name: "randomkey", Arity: 1, Flags: redis.ReadOnly, Group: "generic", Since: "1.0.0"}, mode: walksKeys, serve: randomKey},
	{
		spec: spec{
			Name: "dbsize", Arity: 1, Flags: redis.ReadOnly, Group: "server", Since: "1.0.0",
			Differs: "is not a snapshot; see [Counting keys](#counting-keys)",
		},
		mode: walksKeys, serve: dbSize,
	},
	{
		spec: spec{
			Name: "flushdb", Syntax: "[ASYNC | SYNC]", Arity: -1, Flags: redis.Write, Group: "server", Since: "1.0.0",
			Differs: "requires `chordd --allow-flush`, unless the database has an `allkeys` [eviction policy](eviction.md#policies); keys that are written during the flush may survive",
		},
		serve: flush,
	},
	{
		spec: spec{
			Name: "flushall", Syntax: "[ASYNC | SYNC]", Arity: -1, Flags: redis.Write, Group: "server", Since: "1.0.0",
			Differs: "requires `chordd --allow-flush`; keys that are written during the flush may survive",
		},
		serve: flush,
	},
}

const (
	scanTimeout = 30 * time.Second // for commands that read all keys
	maxNames    = 32 << 20         // bytes of the keys in a reply
	minSeen     = 1000             // keys that a page of SCAN looks at, if few are wanted
	maxListings = 16               // requests that a page of SCAN spends on deleted keys
)

// errEnough ends a walk.
var errEnough = errors.New("enough")

// walk passes the wanted live keys in a key range to fn, in ring order. A record has only its key and position.
func (d *Door) walk(ctx context.Context, arc ring.Arc, page int, wanted func([]byte) bool, fn func(node.Record) error) error {
	return d.scan(ctx, arc, rpc.ScanOptions{KeysOnly: true, Page: page, Only: wanted}, fn)
}

// walkMetadata is like walk, but reads each key, so that a record lacks only its value.
func (d *Door) walkMetadata(ctx context.Context, arc ring.Arc, wanted func([]byte) bool, fn func(node.Record) error) error {
	return d.scan(ctx, arc, rpc.ScanOptions{Bare: true, Only: wanted}, fn)
}

// walkAll walks the whole ring. Calls of fn for the same part do not overlap.
func (d *Door) walkAll(ctx context.Context, wanted func([]byte) bool, fn func(part int, r node.Record) error) error {
	return d.eachPart(ctx, func(ctx context.Context, part int, arc ring.Arc) error {
		return d.walk(ctx, arc, 0, wanted, func(r node.Record) error { return fn(part, r) })
	})
}

// eachPart calls fn for all parts of the ring concurrently, so that their round trips overlap. The first error cancels
// the other calls.
func (d *Door) eachPart(ctx context.Context, fn func(ctx context.Context, part int, arc ring.Arc) error) error {
	leave, err := d.ringWalks.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var walks sync.WaitGroup
	var errs [parts]error
	for part := range parts {
		walks.Go(func() {
			if errs[part] = fn(ctx, part, ring.Arc{After: partOf(part).Prev(), Through: partOf(part + 1).Prev()}); errs[part] != nil {
				cancel()
			}
		})
	}
	walks.Wait()
	for _, err := range errs {
		if err != nil && !errors.Is(err, context.Canceled) {
			return err
		}
	}
	return ctx.Err()
}

const parts = 16 // of the ring

// partOf returns where a part of the ring begins.
func partOf(part int) (id ring.ID) {
	id[0] = byte(part * 256 / parts)
	return id
}

// from returns the key range from a position to the end of the ring.
func from(id ring.ID) ring.Arc { return ring.Arc{After: id.Prev(), Through: ring.ID{}.Prev()} }

// withScanTimeout replaces the command timeout for a command that scans all keys. If an earlier command has timed out,
// the scan keeps the expired deadline: a flush must not start after the client has given up. The replicas list
// only the keys of the selected database for the returned context.
func (s *session) withScanTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if door.Expired(ctx) && !s.ownTimeout {
		return context.WithDeadline(ctx, time.Time{})
	}
	ctx = census.WithFilter(ctx, census.Filter{Databases: census.Database(s.db)})
	longer, cancel := context.WithTimeout(door.Listing(context.WithoutCancel(ctx), s.db), scanTimeout)
	return longer, func() {
		cancel()
		s.ownTimeout = door.Expired(ctx)
	}
}

// mine reports whether a listing includes a stored key.
func (s *session) mine(key []byte) bool { return s.inScope(key) && !s.probed(key) }

// inScope reports whether a key is in the selected database and, on the cluster port, in one of this server's slots.
// Cluster clients ask every server and combine the replies.
func (s *session) inScope(key []byte) bool {
	return door.DatabaseOf(key) == s.db && (!s.cluster || s.slots.owners[ring.Slot(key)] == 0)
}

// A SCAN cursor is the first 53 bits of the ring position at which the scan continues, because some clients store it in
// a float64. All keys that share those bits are returned in the same page.

const cursorBits = 53

func cursorOf(id ring.ID) uint64 {
	return binary.BigEndian.Uint64(id[:]) >> (64 - cursorBits)
}

func placeOf(cursor uint64) (id ring.ID) {
	binary.BigEndian.PutUint64(id[:], cursor<<(64-cursorBits))
	return id
}

func scan(ctx context.Context, s *session, args [][]byte) {
	cursor, err := strconv.ParseUint(string(args[1]), 10, 64)
	if err != nil {
		s.Fail(redis.Error("ERR invalid cursor"))
		return
	}
	pattern, form, count, err := redis.ParseScan(args[2:])
	if err != nil {
		s.Fail(err)
		return
	}
	var names [][]byte
	next := uint64(0)
	if cursor < 1<<cursorBits {
		like := redis.Matcher{Pattern: pattern}
		names, next, err = s.page(ctx, cursor, count, func(key []byte) bool { return like.Match(key[len(s.prefix()):]) }, form)
		err = cmp.Or(err, like.Err())
	}
	if err != nil {
		s.Fail(failureOf(err))
		return
	}
	s.Array(2)
	s.Text(strconv.FormatUint(next, 10))
	s.bulks(ctx, names)
}

// page scans from a cursor until count keys match like. It returns the names of those that have the given type, and the
// next cursor, which is 0 at the end. Skipping a key is cheap, but a page also ends after many skipped or deleted keys,
// and well before its names exceed the limit for a reply.
func (s *session) page(ctx context.Context, cursor uint64, count int, like func([]byte) bool, form string) (names [][]byte, next uint64, err error) {
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	seen, read, size, listings, last := 0, 0, 0, 0, cursor
	wanted := func(key []byte) bool { return s.mine(key) && like(key) }
	opts := rpc.ScanOptions{Bare: true, KeysOnly: form == "", Page: min(count+1, 512)}
	opts.Only = func(key []byte) bool {
		seen++
		return seen > max(minSeen, count) || wanted(key)
	}
	opts.Passed = func(c node.Cursor) error {
		if listings++; listings < maxListings+seen/opts.Page || s.cursorAt(c.Place) == last {
			return nil
		}
		next = s.cursorAt(c.Place)
		return errEnough
	}
	err = s.door.scan(ctx, s.rangeFrom(cursor), opts, func(r node.Record) error {
		at, ok := s.cursorAt(r.Place), wanted(r.Key)
		if at != last && (read >= count || size >= maxNames/2 || !ok) {
			next = at
			return errEnough
		}
		read++
		if last = at; ok && (form == "" || form == redis.TypeName(r.Form)) {
			names = append(names, r.Key[len(s.prefix()):])
			size += len(r.Key)
			return quota.Acquire(ctx, len(r.Key)+redis.ItemBytes)
		}
		return nil
	})
	return append(names, s.probedPage(ctx, cursor, next, like, form)...), next, err
}

func allNames(ctx context.Context, s *session, args [][]byte) {
	like := redis.Matcher{Pattern: append([]byte{}, args[1]...)}
	names, err := s.names(ctx, like.Prefix(), like.Match)
	if err = cmp.Or(err, like.Err()); err != nil {
		s.Fail(failureOf(err))
		return
	}
	s.bulks(ctx, names)
}

// names returns the names of all keys in the selected database that match like, which all begin with start.
func (s *session) names(ctx context.Context, start []byte, like func([]byte) bool) ([][]byte, error) {
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	ctx = census.WithFilter(ctx, census.Filter{Databases: census.Database(s.db), Prefix: append([]byte(s.prefix()), start...)})
	var names [parts][][]byte
	var size atomic.Int64
	prefix := len(s.prefix())
	err := s.walkDatabase(ctx, func(key []byte) bool {
		return s.mine(key) && like(key[prefix:])
	}, func(part int, r node.Record) error {
		names[part] = append(names[part], r.Key[prefix:])
		if size.Add(int64(len(r.Key))) > maxNames {
			return redis.Error("ERR too many keys for one reply; use SCAN")
		}
		return quota.Acquire(ctx, len(r.Key)+redis.ItemBytes)
	})
	probed := s.probedNames(func(key []byte) bool { return s.inScope(key) && like(key[prefix:]) })
	return append(slices.Concat(names[:]...), probed...), err
}

// randomKey returns the first key after a random position, if one is near. Otherwise there are few keys, and it picks
// one of them.
func randomKey(ctx context.Context, s *session, _ [][]byte) {
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	var found [][]byte
	err := s.door.walk(ctx, s.randomRange(), 16, s.mine, func(r node.Record) error {
		found = append(found, r.Key)
		return errEnough
	})
	if err == nil && found == nil {
		var some [parts][]byte
		err = s.walkDatabase(ctx, s.mine, func(part int, r node.Record) error {
			some[part] = r.Key
			if rand.IntN(2) == 0 {
				return errEnough
			}
			return nil
		})
		for _, key := range some {
			if key != nil {
				found = append(found, key)
			}
		}
	}
	for _, name := range s.probedNames(s.inScope) {
		found = append(found, append([]byte(s.prefix()), name...))
	}
	switch {
	case err != nil:
		s.Fail(failureOf(err))
	case found == nil:
		s.Null()
	default:
		s.Bulk(found[rand.IntN(len(found))][len(s.prefix()):])
	}
}

// checkFlush returns the reply to a FLUSHDB or FLUSHALL that must not run, or nil.
func (s *session) checkFlush(args [][]byte) error {
	name := string(bytes.ToUpper(args[0]))
	if len(args) > 2 || len(args) == 2 && !bytes.EqualFold(args[1], []byte("async")) && !bytes.EqualFold(args[1], []byte("sync")) {
		return redis.ErrSyntax
	}
	if !s.door.cfg.AllowFlush && (name == "FLUSHALL" || !s.evictsAnyKey()) {
		return redis.Error("ERR " + name + " is disabled; start the server with --allow-flush to enable it")
	}
	return nil
}

func flush(ctx context.Context, s *session, args [][]byte) {
	if err := s.checkFlush(args); err != nil {
		s.Fail(err)
		return
	}
	name := string(bytes.ToUpper(args[0]))
	s.dropCache()
	wanted := census.Database(s.db)
	if name == "FLUSHALL" {
		wanted |= s.covered()
	}
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	if ctx.Err() == nil {
		ctx = context.WithoutCancel(ctx) // Clear continues for as long as it makes progress
	}
	ctx = census.WithFilter(ctx, census.Filter{Databases: wanted})
	var found atomic.Bool // a key to delete
	err := s.door.keys.ClearRangesAcked(ctx, s.flushed(name == "FLUSHALL"), func(key []byte) bool {
		if !wanted.HasKey(key) {
			return false
		}
		found.Store(true)
		return true
	}, func(acks int) { s.noteWrite(acks, nil) })
	switch is := door.FailureOf(err); {
	case err == nil:
		s.OK()
	case found.Load() && is != door.Unknown && is != door.Denied:
		cause := strings.TrimSuffix(string(failureOf(err)), "; nothing was applied")
		s.Fail(redis.Error("UNKNOWN " + name + " did not finish and may have deleted some keys; run it again: " + cause))
	default:
		s.Fail(failureOf(err))
	}
}
