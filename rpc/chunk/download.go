package chunk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/base/inflight"
	"github.com/chordkv/chord/internal/contract/forced"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/ring"
)

// Value is a handle for downloading one version of a large value.
type Value struct {
	Manifest
	Key     []byte
	Version node.Version

	caller caller
	window *inflight.Window
	id     ring.ID
	cached int64 // number of the index block at hand; -1 for none
	hashes []byte
}

// Open returns a handle for downloading the large value stored at key. The argument r is the result of reading the key,
// and r.Manifest must be set.
func Open(ring Ring, key []byte, r node.Result, opts Options) (*Value, error) {
	m, err := ParseManifest(r.Value)
	if err != nil {
		return nil, fmt.Errorf("get %.64q: %w", key, err)
	}
	return open(ring, key, m, r.Version, opts), nil
}

func open(ringOf Ring, key []byte, m *Manifest, v node.Version, opts Options) *Value {
	return &Value{
		Manifest: *m, Key: key, Version: v,
		caller: caller{ringOf, opts.withDefaults(), key}, window: new(inflight.Window), id: ring.Hash(key), cached: -1,
	}
}

// Have determines how much of an interrupted download can be kept. It reads the data downloaded so far from r, and
// returns the number of leading blocks that match the stored value. Pass this number to [Value.Download] to resume the
// download.
func (v *Value) Have(ctx context.Context, r io.Reader) (blocks int64, err error) {
	buffer := make([]byte, v.BlockBytes)
	for ; blocks < v.Blocks(); blocks++ {
		want, err := v.hash(ctx, blocks)
		if err != nil {
			return 0, fmt.Errorf("get %.64q: %w", v.Key, err)
		}
		block := buffer[:v.blockBytes(blocks)]
		if _, err := io.ReadFull(r, block); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return blocks, nil
		} else if err != nil {
			return 0, err
		}
		if sha256.Sum256(block) != want {
			return blocks, nil
		}
		v.caller.opts.Progress(int64(len(block)), true)
	}
	return blocks, nil
}

// Download writes the value to w, starting at block number firstBlock. It verifies each block before writing it.
//
// Download returns [ErrReplaced] if the value was replaced during the download. If a block is missing or corrupt, the
// error wraps node.ErrCorrupt. A peer that works offline may have an outdated value, so a missing block then gives
// node.ErrConsistency. If a write to w fails, Download returns that error.
func (v *Value) Download(ctx context.Context, w io.Writer, firstBlock int64) error {
	if err := v.write(ctx, w, firstBlock); err != nil {
		return fmt.Errorf("get %.64q: %w", v.Key, err)
	}
	return nil
}

// block is one that arrives.
type block struct {
	data []byte
	err  error
}

func (v *Value) write(ctx context.Context, w io.Writer, from int64) error {
	ctx, cancel := context.WithCancel(ctx)
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer cancel()
	arriving := make(chan chan block, v.caller.opts.Parallel-1) // in order
	tasks.Go(func() {
		defer close(arriving)
		for i := from; i < v.Blocks(); i++ {
			to := make(chan block, 1)
			select {
			case arriving <- to:
			case <-ctx.Done():
				return
			}
			h, err := v.hash(ctx, i)
			if err != nil {
				to <- block{err: err}
				return
			}
			tasks.Go(func() {
				data, err := v.fetch(ctx, h, v.blockBytes(i))
				to <- block{data, err}
			})
		}
	})
	for to := range arriving {
		b := <-to
		if b.err != nil {
			return b.err
		}
		if _, err := w.Write(b.data); err != nil {
			return err
		}
		v.caller.opts.Progress(int64(len(b.data)), false)
	}
	return context.Cause(ctx)
}

// hash returns the hash of a block, by number. It is for one goroutine at a time.
func (v *Value) hash(ctx context.Context, i int64) (hash, error) {
	n := i / v.perIndex()
	if n != v.cached {
		size := int(min(v.perIndex(), v.Blocks()-n*v.perIndex())) * hashBytes
		hashes, err := v.fetch(ctx, v.index[n], size)
		if err != nil {
			return hash{}, err
		}
		v.cached, v.hashes = n, hashes
	}
	return hash(v.hashes[i%v.perIndex()*hashBytes:]), nil
}

// fetch reads a block and verifies it.
func (v *Value) fetch(ctx context.Context, h hash, size int) ([]byte, error) {
	r, err := v.caller.doBlock(ctx, v.window, node.Op{Kind: node.OpGet, Key: blockKey(v.id, v.Upload, h)}, size)
	if err == nil && good(r, h, size) {
		return r.Value, nil
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	latest := v.caller
	latest.opts.Level = node.LevelQuorum // one replica may not know yet what has taken its place
	now, nowErr := latest.get(ctx, v.Key)
	if nowErr == nil && now.Version != v.Version {
		if m, err := ParseManifest(now.Value); !now.Manifest || err != nil || m.Upload != v.Upload {
			return nil, ErrReplaced
		}
	}
	if err != nil {
		return nil, err
	}
	if r.Offline {
		return nil, errPartial
	}
	// One replica may have what others do not.
	all := v.caller
	all.opts.Level = node.LevelAll
	if r, err = all.get(ctx, blockKey(v.id, v.Upload, h)); err == nil && good(r, h, size) {
		return r.Value, nil
	}
	if err != nil {
		return nil, err
	}
	if !r.Found && now.Offline { // The ring may have replaced the value, and freed its blocks.
		return nil, forced.ErrOffline
	}
	if !r.Found {
		return nil, fmt.Errorf("%w: a block of the value is missing: %x", node.ErrCorrupt, h[:8])
	}
	return nil, fmt.Errorf("%w: a block of the value fails its checksum: %x", node.ErrCorrupt, h[:8])
}

var errPartial = errlike.New(forced.ErrOffline, "this peer works offline, and lacks a part of the value; try again when it has a quorum")

func good(r node.Result, h hash, size int) bool {
	sum := sha256.Sum256(r.Value)
	return r.Found && len(r.Value) == size && bytes.Equal(sum[:], h[:])
}
