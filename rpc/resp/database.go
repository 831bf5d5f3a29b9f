package resp

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/rpc/door"
)

const databases = door.Databases

// prefixes stand before the keys of a database.
var prefixes = func() (list [databases]string) {
	for db := range list {
		list[db] = door.DatabasePrefix(db)
	}
	return list
}()

// prefix stands before the keys of the selected database.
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
	maxSampled = 1000   // and INFO, which some clients ask with each connection
	sizesLast  = time.Second
	sizesWait  = 200 * time.Millisecond
)

// size is how large a database is.
type size struct{ keys, expires int64 }

// sizes remembers how large the databases were a moment ago.
type sizes struct {
	mu       sync.Mutex
	at       time.Time
	last     [databases]size
	counting chan struct{} // closed when they are known anew; nil if nobody counts
}

// recent returns the sizes as they were some seconds ago, without waiting long for new ones.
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

func (z *sizes) count(d *Door) {
	ctx, cancel := withScanTimeout(door.Own(context.Background()))
	defer cancel()
	all, err := d.count(ctx, maxSampled, func(key []byte) bool { return door.DatabaseOf(key) >= 0 })
	z.mu.Lock()
	defer z.mu.Unlock()
	if err == nil {
		z.at, z.last = time.Now(), all
	}
	close(z.counting)
	z.counting = nil
}

func dbSize(ctx context.Context, s *session, _ [][]byte) {
	ctx, cancel := withScanTimeout(ctx)
	defer cancel()
	all, err := s.door.count(ctx, maxCounted, s.mine)
	if err != nil {
		s.Fail(failureOf(err))
		return
	}
	s.Integer(all[s.db].keys)
}
