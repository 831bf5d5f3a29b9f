package sharding

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/clienterr"
	"github.com/chordkv/chord/internal/dataformat/shardtable"
	"github.com/chordkv/chord/node"
)

const (
	// tablePoll is how long a service relies on its watch, which is late if the server that owns the table hangs.
	tablePoll = 500 * time.Millisecond
	// maxTableBackoff limits the random pause of a member that has lost the race for the table.
	maxTableBackoff = 500 * time.Millisecond
)

// tableView is an immutable copy of a service's table.
type tableView struct {
	*shardtable.Table
	version  node.Version
	addrs    []string      // by shard
	outdated chan struct{} // closed when the view is replaced
}

// followTable keeps the view up to date until the service ends. Only this goroutine replaces the view, and its reads
// are linearizable. The latest read is therefore right, even if the table was deleted or restored from a backup.
func (s *Service[S]) followTable() {
	for s.ctx.Err() == nil {
		var err error
		select {
		case <-s.ctx.Done():
		case <-s.stale:
			err = s.refresh(s.ctx)
		case <-time.After(tablePoll):
			err = s.refreshIfChanged(s.ctx)
		}
		if permanent(err) {
			s.end(err)
		}
	}
}

// watchTable tells followTable about changes without the delay of polling.
func (s *Service[S]) watchTable() {
	for active := true; active; active = pace.Pause(s.ctx, tablePoll, nil) {
		s.store.Watch(s.ctx, s.tableKey(), s.markStale) // followTable finds out whether an error is permanent
	}
}

func (s *Service[S]) markStale() { pace.Wake(s.stale) }

func (s *Service[S]) refreshIfChanged(ctx context.Context) error {
	version, err := s.version(ctx, s.tableKey())
	if err != nil || version == s.view.Load().version {
		return err
	}
	return s.refresh(ctx)
}

// refresh reads the table and makes it the view.
func (s *Service[S]) refresh(ctx context.Context) error {
	t, version, err := s.decodeTable(s.store.DoOffline(ctx, get(s.tableKey()))) // An old view still routes requests.
	old := s.view.Load()
	if err != nil || old != nil && old.version == version {
		return err
	}
	s.view.Store(&tableView{Table: t, version: version, addrs: t.Addrs(), outdated: make(chan struct{})})
	if old != nil {
		close(old.outdated)
	}
	s.changed.notify()
	return nil
}

func (s *Service[S]) readTable(ctx context.Context) (*shardtable.Table, node.Version, error) {
	return s.decodeTable(s.store.Do(ctx, get(s.tableKey())))
}

// decodeTable interprets the result of reading the table's key.
func (s *Service[S]) decodeTable(value []byte, version node.Version, err error) (t *shardtable.Table, _ node.Version, _ error) {
	if errors.Is(err, clienterr.ErrNotFound) {
		return shardtable.New(s.shards), version, nil
	}
	if err != nil {
		return nil, version, err
	}
	if t, err = shardtable.Decode(value, s.shards); err != nil {
		return nil, version, &unusableKey{s.tableKey(), err}
	}
	return t, version, nil
}

// updateTable applies a change by compare-and-set. It retries until ctx ends or an error is permanent. The function
// change must be idempotent, and report whether it has modified the table.
func (s *Service[S]) updateTable(ctx context.Context, change func(*shardtable.Table) bool) error {
	defer s.markStale()
	for backoff := 10 * time.Millisecond; ; backoff = min(2*backoff, maxTableBackoff) {
		t, version, err := s.readTable(ctx)
		if err == nil {
			if modified := change(t); modified {
				_, _, err = s.store.Do(ctx, ifVersion(put(s.tableKey(), t.Encode()), version))
			}
		}
		if err == nil || permanent(err) {
			return err
		}
		if !pace.Pause(ctx, rand.N(backoff), nil) {
			return err
		}
	}
}
