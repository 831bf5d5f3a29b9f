package client

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc/internal/wire"
)

// maxScanReads limits the reads in flight of all scans of a Client, each of which has a goroutine. It lets one scan
// read its largest page in one round trip. A read holds its slot only until its response arrives, so a scan whose
// caller is slow, or starts another scan, does not block the others.
const maxScanReads = wire.MaxPage

// pageReader reads the keys of a page ahead of their delivery.
type pageReader struct {
	*scan
	keys  []listed
	reads []keyRead // one for each key

	next  int          // index of the first key that has not been started
	ahead int          // reads that have been started but not delivered
	held  atomic.Int64 // bytes that have been received but not delivered
	tasks sync.WaitGroup
}

type keyRead struct {
	selected bool            // Only has accepted the key, and must not see it twice
	answer   chan readAnswer // nil if the key is not read
}

type readAnswer struct {
	node.Result
	err     error
	dropped bool // the value has exceeded maxHeld, and must be read again
}

// deliver reads the values of the keys concurrently, and passes them to the caller's function in order. It advances the
// cursor after each key, so a retry repeats none.
func (s *scan) deliver(ctx context.Context, keys []listed) error {
	p := &pageReader{scan: s, keys: keys, reads: make([]keyRead, len(keys))}
	defer p.tasks.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	s.unwanted = 0
	for i, k := range keys {
		if err := p.readAhead(ctx); err != nil {
			return err
		}
		r, err := p.await(ctx, i)
		if err != nil {
			return err
		}
		if r.Found {
			rec := node.Record{Place: k.id, Key: k.key}
			if !s.opts.KeysOnly {
				rec.Value, rec.Version, rec.Manifest = r.Value, r.Version, r.Manifest
				rec.Expires, rec.Flags, rec.Form = r.Expires, r.Flags, r.Form
			}
			if err := s.fn(rec); err != nil {
				return &scanStopped{err}
			}
		}
		s.after, s.pos = k.key, k.id.Prev()
	}
	return nil
}

// readAhead starts on further keys until the scan's window is full. Keys that need no read do not use up the window.
func (p *pageReader) readAhead(ctx context.Context) error {
	for ; p.next < len(p.keys) && p.ahead < p.opts.Concurrency; p.next++ {
		k, read := &p.keys[p.next], &p.reads[p.next]
		if k.deleted {
			continue
		}
		read.selected = read.selected || p.opts.Only(k.key) && !keyspace.KindOf(k.key).Hidden()
		if !read.selected {
			p.unwanted++
			continue
		}
		if k.current && p.opts.KeysOnly {
			continue
		}
		if err := p.c.scanReads.Acquire(ctx, 1); err != nil {
			return err
		}
		slot, ok := p.window.admit(p.ahead, p.opts.Bare)
		if !ok {
			p.c.scanReads.Release(1)
			return nil
		}
		p.ahead++
		read.answer = make(chan readAnswer, 1)
		p.tasks.Go(func() {
			defer p.c.scanReads.Release(1)
			r, err := p.get(ctx, k)
			slot.Release(len(r.Value), err)
			if p.held.Load() > maxHeld && err == nil {
				read.answer <- readAnswer{dropped: true}
				return
			}
			p.held.Add(int64(len(r.Value)))
			read.answer <- readAnswer{Result: r, err: err}
		})
	}
	return nil
}

// await returns the result for a key that readAhead has passed. An unwanted key is not found.
func (p *pageReader) await(ctx context.Context, i int) (node.Result, error) {
	read := &p.reads[i]
	if read.answer == nil {
		return node.Result{Found: read.selected}, nil
	}
	a := <-read.answer
	p.ahead--
	p.held.Add(-int64(len(a.Value)))
	if a.dropped {
		a.Result, a.err = p.get(ctx, &p.keys[i])
	}
	p.window.observe(len(a.Value), a.err)
	return a.Result, a.err
}

// get reads a listed key. A version identifies one write, so if the listings have proved a version current, any one
// replica can supply its record. No other response of a single replica is trusted, not even an error.
func (s *scan) get(ctx context.Context, k *listed) (node.Result, error) {
	op := node.Op{Kind: node.OpGet, Key: k.key, Level: node.LevelOne, Bare: s.opts.Bare, Peek: true}
	if k.current {
		r, err := s.c.Do(ctx, op)
		if err == nil && r.Found && r.Version == k.version {
			return r, nil
		}
	}
	op.Level = s.opts.Level
	return s.c.Do(ctx, op)
}
