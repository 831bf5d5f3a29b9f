package resp

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/chordkv/chord/node"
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

// count returns the sizes of the databases, of the keys that are wanted. In a part of the ring that has more than its
// share of a number, it goes by the piece on which that many are.
func (d *Door) count(ctx context.Context, most int, wanted func([]byte) bool) (all [databases]size, err error) {
	var counted [parts]int
	var sizes [parts][databases]size
	err = d.walkAll(ctx, wanted, func(part int, r node.Record) error {
		of := &sizes[part][door.DatabaseOf(r.Key)]
		of.keys++
		if r.Expires != 0 {
			of.expires++
		}
		if counted[part]++; counted[part] <= most/parts {
			return nil
		}
		const whole = 1 << cursorBits / parts
		piece := float64(cursorOf(r.Place)%whole+1) / whole
		for db := range sizes[part] {
			of := &sizes[part][db]
			of.keys, of.expires = int64(float64(of.keys)/piece), int64(float64(of.expires)/piece)
		}
		return errEnough
	})
	for _, part := range sizes {
		for db, of := range part {
			all[db].keys += of.keys
			all[db].expires += of.expires
		}
	}
	return all, err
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
