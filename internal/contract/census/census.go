package census

import (
	"bytes"
	"context"
	"errors"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node/kv"
	"github.com/chordkv/chord/ring"
)

// ErrUncounted means that no counts are available, for example because a server runs an earlier release, or is
// recounting its records. The caller should list the keys instead.
var ErrUncounted = errors.New("the keys have not been counted")

// Set selects kinds of records. Bit n stands for the keys of database n.
type Set uint64

const (
	// AllDatabases selects the keys of every database.
	AllDatabases Set = Pages - 1
	// Pages selects the pages of large collections, whichever database they belong to.
	Pages Set = 1 << keyspace.AllDatabases
)

// Database selects the keys of one database.
func Database(db int) Set { return 1 << db }

// HasKey reports whether a stored key is in one of the selected databases.
func (s Set) HasKey(key []byte) bool {
	db := keyspace.DatabaseOf(key)
	return db >= 0 && s&Database(db) != 0
}

// Filter selects the keys of a listing. The zero value selects all records.
type Filter struct {
	Databases Set    // 0 for no restriction
	Prefix    []byte // of the stored key
}

// Selects reports whether a stored key passes the filter.
func (f Filter) Selects(key []byte) bool {
	return bytes.HasPrefix(key, f.Prefix) && (f.Databases == 0 || f.Databases.HasKey(key))
}

type filterKey struct{}

// WithFilter returns a context whose scans ask the replicas to list only some keys. rpc.ScanOptions.Only must still
// reject the other keys, because a replica may list them anyway.
func WithFilter(ctx context.Context, filter Filter) context.Context {
	filter.Prefix = filter.Prefix[:min(len(filter.Prefix), maxFilterPrefix)]
	return context.WithValue(ctx, filterKey{}, filter)
}

// maxFilterPrefix keeps requests small, however long a client's pattern is.
const maxFilterPrefix = 1024

// FilterOf returns the filter that WithFilter has set, or the zero value.
func FilterOf(ctx context.Context) Filter {
	filter, _ := ctx.Value(filterKey{}).(Filter)
	return filter
}

type votesKey struct{}

// WithVotes returns a context for which a replica's listing sets kv.Entry.Vote, for the keys that a filter selects.
func WithVotes(ctx context.Context, filter Filter) context.Context {
	return context.WithValue(ctx, votesKey{}, filter)
}

// VotesOf returns the filter that WithVotes has set, and reports whether there is one.
func VotesOf(ctx context.Context) (Filter, bool) {
	filter, ok := ctx.Value(votesKey{}).(Filter)
	return filter, ok
}

// Size is a number of keys, and the number of those that have a TTL.
type Size struct{ Keys, Expiring int64 }

// Sizes holds the size of each database.
type Sizes [keyspace.AllDatabases]Size

// Add adds other, multiplied by a factor.
func (s *Sizes) Add(other *Sizes, factor int64) {
	for db := range s {
		s[db].Keys += factor * other[db].Keys
		s[db].Expiring += factor * other[db].Expiring
	}
}

// MaxExpired is how many expired values one call of Store.Count examines. A server removes such values within seconds,
// so it has more only while it works through a mass expiry.
const MaxExpired = 250_000

// Store is the census of a store. Its methods see every write that has returned, and may see unsynced writes.
type Store interface {
	// Count returns the sizes of some databases within key ranges that do not overlap. It omits the keys that have expired
	// at the time now, in Unix milliseconds. If it stops looking for those at MaxExpired, the sizes may include some, and
	// exact is false.
	Count(arcs []ring.Arc, databases Set, now int64) (sizes Sizes, exact bool, err error)
	// Skip returns what is left of a key range without a leading part that has no selected records, not even tombstones.
	// It reports false if nothing is left. Without counts, it returns the whole range.
	Skip(arc ring.Arc, selected Set) (rest ring.Arc, ok bool)
	// Journals returns the existing journals and journal segments of the hash tags that overlap a key range, by position.
	Journals(arc ring.Arc) ([]kv.Cursor, error)
}

// Remaining returns the part of a key range that a listing has yet to visit, which includes the cursor's position.
func Remaining(arc ring.Arc, from kv.Cursor) ring.Arc {
	if len(from.Key) > 0 && arc.Contains(from.Place) {
		arc.After = from.Place.Prev()
	}
	return arc
}

// Server answers the requests of other servers for counts, and those that depend on the census.
type Server interface {
	// CountOwned returns the parts of some key ranges that the server owns, and the sizes of some databases within those
	// parts. It fails like a read unless the server owns the start of the first range.
	CountOwned(ctx context.Context, arcs []ring.Arc, databases Set) (owned []ring.Arc, sizes Sizes, err error)
	// CountReplicas is like CountOwned, but answers a ReplicaQuery for the owned parts. It fails with ErrUncounted if it
	// cannot tell.
	CountReplicas(ctx context.Context, arcs []ring.Arc, q ReplicaQuery) (owned []ring.Arc, n ReplicaCount, err error)
	// ListDatabases is like node.Process.ListKept, but may skip the records that are not keys of the given databases, and
	// those beyond the key range of the returned promise.
	ListDatabases(ctx context.Context, arc ring.Arc, from kv.Cursor, limit int, databases Set) (kv.Listing, error)
}
