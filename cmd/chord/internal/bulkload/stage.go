package bulkload

import (
	"context"
	"encoding/binary"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/spool"
	"github.com/chordkv/chord/internal/base/errlike"
	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/internal/redis/collection"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
)

// Stage collects the writes of an import. Its memory grows only by an entry for each large collection, and for each
// block of a chunked value.
//
// It is safe for concurrent use, but yields the same snapshot again only if collections are written one at a time.
type Stage struct {
	hello rpc.Hello
	clock clock

	mu       sync.Mutex
	writes   *spool.Elements
	count    int64
	parts    map[string]int64         // the offsets of blocks and upload records in writes, by key
	paged    map[string]collection.ID // the large collections, by key
	replaced map[collection.ID]bool   // those that a later write has overwritten
}

// clock implements collection.Runtime. Its time does not advance.
type clock struct {
	*rand.PCG
	now time.Time
}

func (c clock) Now() time.Time { return c.now }

// NewStage returns an empty stage for the ring that has sent hello. now must not be ahead of that ring's clocks. The
// caller must close the stage.
func NewStage(hello rpc.Hello, now time.Time) (*Stage, error) {
	writes, err := spool.NewElements()
	if err != nil {
		return nil, err
	}
	return &Stage{
		hello: hello, clock: clock{rand.NewPCG(uint64(now.Unix()), 0), time.Unix(now.Unix(), 0)}, writes: writes,
		parts: make(map[string]int64), paged: make(map[string]collection.ID), replaced: make(map[collection.ID]bool),
	}, nil
}

// Close deletes the temporary file.
func (s *Stage) Close() error { return s.writes.Close() }

// Now returns the time from which relative TTLs must count. It is a whole second.
func (s *Stage) Now() time.Time { return s.clock.now }

// Sizes returns the settings with which the caller must build large collections.
func (s *Stage) Sizes() collection.Sizes {
	sizes := collection.SizesFor(s.hello.MaxValueBytes)
	sizes.Upgrade, sizes.Runtime = collection.KnownUpgrade(s.hello.Programs), s.clock
	return sizes
}

// Records returns the number of writes so far.
func (s *Stage) Records() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count
}

// Hello implements chunk.Ring.
func (s *Stage) Hello(context.Context) (rpc.Hello, error) { return s.hello, nil }

// Do implements chunk.Ring for gets and puts. Like the client of the command, it divides a large collection into pages.
//
// A get finds only the parts of chunked values, so WriteSnapshot has to check the condition node.IfAbsent.
func (s *Stage) Do(ctx context.Context, op node.Op) (node.Result, error) {
	kind := keyspace.KindOf(op.Key)
	switch {
	case op.Kind == node.OpGet:
		return s.get(op.Key)
	case op.Kind != node.OpPut && op.Kind != node.OpManifest:
		return node.Result{}, errlike.New(node.ErrInvalid, "a bulk import does not support %v", op.Kind)
	case kind == keyspace.Reply || kind == keyspace.Setting:
		return node.Result{}, errlike.New(node.ErrInvalid, "the key is reserved for servers")
	case op.Form != node.Plain && !collection.Large(op.Value):
		var err error
		pages := func(ops []node.Op) []node.Answer { return rpc.DoAll(ctx, s.Do, ops) }
		if op, err = collection.SpreadWith(pages, op, s.Sizes()); err != nil {
			return node.Result{}, err
		}
	}
	s.put(&op, kind)
	return node.Result{Version: s.version()}, nil
}

func (s *Stage) version() node.Version {
	return node.Version{Time: uint64(s.clock.now.UnixMilli()) << 16, Origin: 1}
}

func (s *Stage) get(key []byte) (node.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	offset, found := s.parts[string(key)]
	if !found {
		return node.Result{}, nil
	}
	element, err := s.writes.At(offset)
	if err != nil { // a retry would not help
		return node.Result{}, errlike.New(node.ErrInvalid, "temporary file: %v", err)
	}
	return node.Result{Found: true, Value: decode(element).Value, Version: s.version()}, nil
}

func (s *Stage) put(op *node.Op, kind keyspace.Kind) {
	w := write{ifAbsent: op.If == node.IfAbsent, Record: node.Record{
		Place: s.hello.Placement.Of(op.Key), Key: op.Key, Value: op.Value,
		Expires: op.Expires, Flags: op.Flags, Form: op.Form, Manifest: op.Kind == node.OpManifest,
	}}
	s.mu.Lock()
	defer s.mu.Unlock()
	if kind == keyspace.Block || kind == keyspace.Upload {
		s.parts[string(op.Key)] = s.writes.Size()
	}
	if old, found := s.paged[string(op.Key)]; found {
		s.replaced[old] = true
		delete(s.paged, string(op.Key))
	}
	if number, paged := w.Pages(); paged {
		var id collection.ID
		binary.BigEndian.PutUint64(id[:], number)
		s.paged[string(op.Key)] = id
		delete(s.replaced, id) // an input may repeat a head
	}
	s.count++
	s.writes.Add(w.encode(s.count))
}
