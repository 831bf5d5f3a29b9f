package format

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"

	"github.com/chordkv/chord/internal/redis"
)

// redisKey is what commands have left of a key.
type redisKey struct {
	Pair     // a nil value is over the limits
	database *redisDatabase
	number   int64  // grows with each command that makes a value
	line     int64  // of that command
	kind     string // of what is left out
	err      error  // why nobody can say what it has

	large  *LargeCollection // in place of the value, if no command changes the key
	editor *redis.Replay    // edits a string in place, once a command has changed it; shares its bytes with Value

	// Of a collection, once a command has changed it.
	replay      *redis.Replay    // in place of the value
	fieldExpiry map[string]int64 // of a hash's fields that have a TTL, in Unix milliseconds
	dropped     string           // the label of a part of the value that the ring cannot store
}

// bytes is about what a key takes.
func (k *redisKey) bytes() int {
	size := 300 + len(k.Key) + len(k.Value) + 64*len(k.fieldExpiry)
	if k.replay != nil {
		size += k.replay.Size()
	}
	return size
}

// deleted is the kind of a key that is deleted before anything has made it. Dump tools do so to be on the safe side.
const deleted = "command DEL of a key that is not set again"

// redisDatabase is one of those that SELECT chooses.
type redisDatabase struct {
	number  int
	keys    map[string]*redisKey
	evicted map[uint64]struct{} // hashes of keys that were released
}

// redisKeys are the databases that commands make. All is kept in memory until the end of the file, because a command
// may change whatever was there before. Beyond some size the oldest are released: only dumps are longer, and do
// not come back to a key.
type redisKeys struct {
	o         readOptions
	emit      func(Entry) error
	capacity  int // bytes to keep
	held      int
	latest    *redisKey // that was changed: a dump may need many commands for one collection
	emptied   []byte    // the key that has most recently lost its last element
	databases map[int]*redisDatabase
	made      int64
	emitted   int64
}

const defaultCapacity = 512 << 20

var (
	errEvicted = errors.New("this Redis command modifies a key that was created much earlier in the file, but the import keeps only recent keys in memory. Pause writes to Redis, compact the file with BGREWRITEAOF, and import it again")
	hashSeed   = maphash.MakeSeed()
)

func newRedisKeys(o readOptions, emit func(Entry) error) redisKeys {
	return redisKeys{o: o, emit: emit, capacity: defaultCapacity, databases: make(map[int]*redisDatabase)}
}

func (r *redisKeys) database(number int) *redisDatabase {
	d := r.databases[number]
	if d == nil {
		d = &redisDatabase{number: number, keys: make(map[string]*redisKey), evicted: make(map[uint64]struct{})}
		r.databases[number] = d
	}
	return d
}

// checkEvicted returns an error if a key was released.
func (d *redisDatabase) checkEvicted(key []byte) error {
	if _, ok := d.evicted[maphash.Bytes(hashSeed, key)]; ok {
		return errEvicted
	}
	return nil
}

// find returns a key, nil if it is not there.
func (r *redisKeys) find(db int, key []byte) (*redisKey, error) {
	d := r.database(db)
	k := d.keys[string(key)]
	if k == nil {
		return nil, d.checkEvicted(key)
	}
	if k.kind == deleted {
		return nil, nil
	}
	return k, nil
}

// put makes a key, whatever it was before.
func (r *redisKeys) put(db int, k redisKey) *redisKey {
	r.drop(db, k.Key)
	r.made++
	k.database, k.number = r.database(db), r.made
	k.database.keys[string(k.Key)] = &k
	r.held += k.bytes()
	return &k
}

// alter changes what a key has.
func (r *redisKeys) alter(k *redisKey, do func()) {
	r.latest = k
	r.held -= k.bytes()
	do()
	if r.held += k.bytes(); k.empty() {
		r.drop(k.database.number, k.Key)
		r.emptied = k.Key
	}
}

// drop forgets a key that is in memory.
func (r *redisKeys) drop(db int, key []byte) {
	d := r.database(db)
	if k := d.keys[string(key)]; k != nil {
		r.held -= k.bytes()
		delete(d.keys, string(key))
	}
}

// exchange is SWAPDB.
func (r *redisKeys) exchange(a, b int) error {
	x, y := r.database(a), r.database(b)
	if len(x.evicted)+len(y.evicted) > 0 {
		return errEvicted
	}
	x.number, y.number = b, a
	r.databases[a], r.databases[b] = y, x
	return nil
}

// clear deletes all keys of a database.
func (r *redisKeys) clear(db int) error {
	d := r.database(db)
	if len(d.evicted) > 0 {
		return errEvicted
	}
	for _, k := range d.keys {
		r.held -= k.bytes()
	}
	clear(d.keys)
	return nil
}

// inOrder returns the keys in memory, those that were made first before the others.
func (r *redisKeys) inOrder() []*redisKey {
	var all []*redisKey
	for _, d := range r.databases {
		for _, k := range d.keys {
			all = append(all, k)
		}
	}
	slices.SortFunc(all, func(a, b *redisKey) int { return cmp.Compare(a.number, b.number) })
	return all
}

// evict releases the older half of the keys when they are too many to keep.
func (r *redisKeys) evict() error {
	if r.held <= r.capacity {
		return nil
	}
	for _, k := range r.inOrder() {
		if r.held <= r.capacity/2 {
			break
		}
		if k.kind != "" || k.err != nil || k == r.latest {
			continue
		}
		if err := r.emitKey(k); err != nil {
			return err
		}
		r.drop(k.database.number, k.Key)
		k.database.evicted[maphash.Bytes(hashSeed, k.Key)] = struct{}{}
	}
	return nil
}

// emitKey emits a key, with what its database has before it.
func (r *redisKeys) emitKey(k *redisKey) error {
	if k.fieldExpiry != nil {
		r.held -= k.bytes()
		k.removeExpiredFields(&r.o)
		if r.held += k.bytes(); k.empty() {
			return r.emitSkipped(leftOutExpired)
		}
	}
	r.emitted++
	e := Entry{Number: r.emitted, Line: k.line, Pair: k.Pair, Large: k.large, Err: k.err}
	if k.replay != nil {
		e.Value = k.replay.Value()
	}
	if k.dropped != "" {
		e.LeftOut = []string{k.dropped}
	}
	switch {
	case e.Err != nil:
	case k.kind == deleted:
		e.Skip, e.LeftOut = true, []string{deleted}
	case k.kind != "":
		e.Skip, e.LeftOut = true, []string{"redis " + k.kind}
	case e.Value == nil && e.Large == nil:
		e.Err = errTooLong
	default:
		if e.Key, e.Err = redisStoredKey(k.database.number, k.Key); e.Err != nil {
			e.Err = fmt.Errorf("%s: %w", QuoteKey(k.Key), e.Err)
		}
	}
	return r.emit(e)
}

// emitSkipped emits an entry for data that is left out.
func (r *redisKeys) emitSkipped(label string) error {
	r.emitted++
	return r.emit(Entry{Number: r.emitted, Skip: true, LeftOut: []string{label}})
}
