package resp

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

const databases = door.AllDatabases

// prefixes holds the key prefix of each database.
var prefixes = func() (list [databases]string) {
	for db := range list {
		list[db] = door.DatabasePrefix(db)
	}
	return list
}()

// prefix returns the key prefix of the selected database.
func (s *session) prefix() string { return prefixes[s.db] }

// checkKey refuses keys that the selected database cannot have.
func (s *session) checkKey(key []byte) error {
	switch {
	case len(key) == 0:
		return errEmptyKey
	case s.db == 0 && bytes.HasPrefix(key, []byte(door.Reserved)):
		return errReserved
	}
	return nil
}

const (
	maxCounted = 20_000 // keys that DBSIZE counts one by one
	maxSampled = 1000   // the same for INFO, which some clients send on every new connection
	sizesLast  = time.Second
	sizesWait  = 200 * time.Millisecond
)

// size counts the keys of a database, and those with a TTL.
type size struct{ keys, expires int64 }

// sizes caches the sizes of the databases.
type sizes struct {
	mu       sync.Mutex
	at       time.Time
	last     [databases]size
	counting chan struct{} // closed when the current count ends; nil if none is running
}

// recent returns the cached sizes. If they are stale, it starts a new count and waits briefly for it.
func (z *sizes) recent(d *Door) [databases]size {
	z.mu.Lock()
	if time.Since(z.at) > sizesLast && z.counting == nil {
		z.counting = make(chan struct{})
		go z.count(d)
	}
	counting := z.counting
	z.mu.Unlock()
	if counting != nil {
		select {
		case <-counting:
		case <-time.After(sizesWait):
		}
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	return z.last
}

// databaseSizes returns the cached sizes of the databases that the client's port covers, by the client's numbers.
func (s *session) databaseSizes() []size {
	all := s.door.sizes.recent(s.door)
	return all[s.firstDB():][:s.databases()]
}

func (z *sizes) count(d *Door) {
	ctx, cancel := context.WithTimeout(door.Own(context.Background()), scanTimeout)
	defer cancel()
	all, err := d.count(ctx, maxSampled, func(key []byte) bool { return door.DatabaseOf(key) >= 0 })
	if err == nil {
		err = d.recountShards(ctx, &all, maxSampled)
	}
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.at, z.last = time.Now(), all
	}
	close(z.counting)
	z.counting = nil
}

func dbSize(ctx context.Context, s *session, _ [][]byte) {
	ctx, cancel := s.withScanTimeout(ctx)
	defer cancel()
	var all [databases]size
	var err error
	if s.singleShard() {
		all[s.db], err = s.door.countShard(ctx, s.db, maxCounted)
	} else {
		all, err = s.door.count(ctx, maxCounted, s.mine)
	}
	if err != nil {
		s.Fail(failureOf(err))
		return
	}
	s.Integer(all[s.db].keys + int64(len(s.probedNames(s.inScope))))
}
