package store

import (
	"bytes"
	"context"
	"time"
)

const (
	maxReclaimPause = 5 * time.Second // between two attempts to make room
	reclaimTurn     = 2 * time.Second // how long the tables of a piece are waited for
)

// reclaimAlways makes room, on a disk that is full, of what was deleted or replaced. Pebble keeps that in its tables
// until newer ones have come down on them, which they do not while writes are refused.
func (p *Pebble) reclaimAlways(ctx context.Context) {
	var from []byte // where it goes on
	for {
		select {
		case <-ctx.Done():
			return
		case <-p.space.reclaim:
		}
		began := time.Now()
		from = p.reclaim(ctx, from)
		_ = sleep(ctx, min(time.Since(began), maxReclaimPause)) // more may be deleted meanwhile; ctx is looked at above
	}
}

// reclaim rewrites the tables, a few at a time because that takes room first, until writes are accepted or all have had
// their turn. It returns where the next one begins.
func (p *Pebble) reclaim(ctx context.Context, from []byte) []byte {
	bounds, err := p.tableBounds()
	if err != nil {
		p.opts.Log.Error().Err(err).Msg("cannot reclaim the space of deleted records")
		return from
	}
	pieces, first := len(bounds)-1, 0
	for first < pieces-1 && bytes.Compare(bounds[first+1], from) <= 0 {
		first++
	}
	p.space.garbage.Store(false)
	for i := range pieces {
		if !p.space.stillFull() || ctx.Err() != nil {
			p.space.garbage.Store(true)
			return from
		}
		at := (first + i) % pieces
		// Pebble may be busy with tables that do not fit, again and again, because the deletes are still in memory. Each
		// turn writes these down first.
		turn, cancel := context.WithTimeout(ctx, reclaimTurn)
		err := p.db.Compact(turn, bounds[at], bounds[at+1], false)
		cancel()
		if err != nil {
			p.space.garbage.Store(true)
			p.opts.Log.Debug().Err(err).Msg("some deleted records still occupy space")
		}
		from = bounds[at+1]
	}
	p.space.stillFull()
	return from
}

// tableBounds returns where the tables begin of the level that has most of them, between keys before and after all.
func (p *Pebble) tableBounds() ([][]byte, error) {
	levels, err := p.db.SSTables()
	if err != nil {
		return nil, err
	}
	most := levels[1]
	for _, level := range levels[2:] { // in level 0 they overlap
		if len(level) > len(most) {
			most = level
		}
	}
	bounds := [][]byte{{metaSpace}}
	for _, table := range most {
		if start := table.Smallest.UserKey; bytes.Compare(start, bounds[len(bounds)-1]) > 0 {
			bounds = append(bounds, start)
		}
	}
	return append(bounds, []byte{recordSpace + 1}), nil
}
