package item

import (
	"bytes"
	"slices"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/redis/quota"
	"github.com/chordkv/chord/node"
)

// maxBatchBytes is how much memory a batch may use before it leaves the remaining edits to the next one.
const maxBatchBytes = 1 << 20

// WithEdits extends a runner with the programs of edits. Their memory is charged to pool, which may be nil.
func WithEdits(next node.Runner, pool *quota.Pool) node.Runner {
	return func(t node.Tag, programs [][]byte) (node.Batch, error) {
		first := slices.IndexFunc(programs, isEdit)
		if first > 0 {
			programs = programs[:first]
		}
		owner := contract.OwnerOf(t)
		if first != 0 || owner == nil {
			return next(t, programs)
		}
		b := batch{tag: owner}
		if pool != nil {
			b.memory = pool.NewAccount().Attempt()
		}
		done, err := b.run(programs)
		if err != nil {
			b.release(err)
		}
		return done, err
	}
}

// batch runs consecutive edits on the keys of one hash tag. They share a commit, which stores only the last state of
// each key. Each write still gets a version of its own, so no two states of an item have the same CAS value.
type batch struct {
	tag    contract.OwnerTag
	keys   []*key
	memory *quota.Scope // may be nil
	bytes  int
}

// key is a key as the edits so far have left it.
type key struct {
	name  []byte
	item  node.Result
	write node.Op // has the effect of all those edits; its Kind is 0 if none has written
}

func (b *batch) run(programs [][]byte) (node.Batch, error) {
	done := node.Batch{Done: b.release}
	for _, program := range programs {
		if !isEdit(program) || b.bytes >= maxBatchBytes {
			break
		}
		reply, err := b.runOne(program)
		if err != nil {
			return node.Batch{}, err
		}
		done.Replies = append(done.Replies, reply)
	}
	for _, k := range b.keys {
		if k.write.Kind != 0 {
			done.Writes = append(done.Writes, k.write)
		}
	}
	return done, nil
}

// runOne runs an edit. An empty reply declines it. The sender's own way can wait for memory, frees the pages or blocks
// of a value that it replaces, and reports an invalid expiry.
func (b *batch) runOne(program []byte) (node.Reply, error) {
	e, ok := parseProgram(program)
	if !ok {
		return node.Reply{}, nil
	}
	k, err := b.open(e.Key)
	if err != nil {
		return node.Reply{}, err
	}
	size := 2*k.item.Size + len(e.Value) // the old value, and either a reply or a longer value
	if Unreadable(&k.item) != 0 || b.memory.Take(size) != nil {
		return node.Reply{}, nil
	}
	b.bytes += size
	write, out := e.Apply(&k.item)
	if write != nil {
		if write.CheckExpiry(b.tag.Now()) != nil {
			return node.Reply{}, nil
		}
		if out.Version, err = b.tag.NextVersion(k.name); err != nil {
			return node.Reply{}, err
		}
		b.apply(k, write, out.Version)
	}
	return node.Reply{Value: encode(&out, out.Value), Wrote: write != nil}, nil
}

func (b *batch) open(name []byte) (*key, error) {
	if i := slices.IndexFunc(b.keys, func(k *key) bool { return bytes.Equal(k.name, name) }); i >= 0 {
		return b.keys[i], nil
	}
	item, err := b.tag.Get(name)
	if err != nil {
		return nil, err
	}
	k := &key{name: name, item: item}
	b.keys = append(b.keys, k)
	return k, nil
}

// apply changes a key as the owner would if it committed the write by itself.
func (b *batch) apply(k *key, write *node.Op, version node.Version) {
	write.Key = k.name
	if events := b.tag.Events(); events != nil {
		events.AddWrite(write, k.item.Found)
	}
	next := node.Record{Version: version, Value: write.Value, Flags: write.Flags, Expires: b.tag.Expiry(write, version)}
	if write.Kind == node.OpTouch {
		next.Value, next.Flags = k.item.Value, k.item.Flags
	}
	if write.Kind != node.OpDelete && !write.Expiring() && k.item.Found {
		next.Expires = k.item.Expires
	}
	switch {
	case write.Kind == node.OpDelete:
		k.write = *write
	case write.Kind == node.OpTouch && k.write.Kind != node.OpPut:
		k.write = expiring(node.Op{Kind: node.OpTouch, Key: k.name}, next.Expires)
	default:
		k.write = expiring(node.Op{Kind: node.OpPut, Key: k.name, Value: next.Value, Flags: next.Flags}, next.Expires)
	}
	now := b.tag.Now()
	next.Tombstone = write.Kind == node.OpDelete || next.Expires != 0 && next.Expires <= now.UnixMilli()
	k.item = node.Result{}
	k.item.Show(now, &next, false)
}

// expiring gives a write an expiry time, or removes the key's expiry if the time is 0.
func expiring(write node.Op, expires int64) node.Op {
	if write.Expires = expires; expires == 0 {
		write.TTL = node.Forever
	}
	return write
}

// release is node.Batch.Done.
func (b *batch) release(error) {
	if b.memory != nil {
		b.memory.Account().Settle(0)
	}
}
