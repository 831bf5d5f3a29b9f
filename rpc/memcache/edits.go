package memcache

import (
	"slices"

	"github.com/chordkv/chord/node"
)

// ifCAS writes what the request says if the key still has the version that the client knows.
func ifCAS(known uint64) edit {
	return func(q *request, old *node.Result) (*node.Op, node.Result, error) {
		switch {
		case !old.Found:
			return nil, node.Result{}, refused(node.Missing, old)
		case cas(old.Version) != known:
			return nil, node.Result{}, refused(node.Changed, old)
		}
		return &q.op, node.Result{Found: true}, nil
	}
}

// joining puts the value of the request behind what is there, or before it.
type joining struct {
	before bool
	known  uint64    // the only CAS number that the key may have; 0: any
	born   *lifetime // what a value gets that had none to be joined to; nil: there must be one
	flags  uint64    // of that one
}

func (j *joining) edit(q *request, old *node.Result) (*node.Op, node.Result, error) {
	write := &node.Op{Kind: node.OpPut, Flags: old.Flags & clientFlags}
	switch err := readable(old); {
	case err != nil:
		return nil, node.Result{}, err
	case !old.Found && (j.born == nil || j.known != 0):
		return nil, node.Result{}, refused(node.Missing, old)
	case !old.Found:
		write.Flags = j.flags
		j.born.expire(write)
	case j.known != 0 && j.known != cas(old.Version):
		return nil, node.Result{}, refused(node.Changed, old)
	}
	first, second := old.Value, q.op.Value
	if j.before {
		first, second = second, first
	}
	write.Value = slices.Concat(first, second)
	return write, node.Result{Found: true, Size: len(write.Value)}, nil
}

// deleteIfCAS deletes what has the version that the client knows.
func deleteIfCAS(known uint64) edit {
	return func(q *request, old *node.Result) (*node.Op, node.Result, error) {
		write, now, err := ifCAS(known)(q, old)
		if err == nil {
			write = &node.Op{Kind: node.OpDelete}
		}
		return write, now, err
	}
}

// readAndDelete is a read with a lifetime that is over.
func readAndDelete(_ *request, old *node.Result) (*node.Op, node.Result, error) {
	if err := readable(old); err != nil || !old.Found {
		return nil, *old, err
	}
	return &node.Op{Kind: node.OpDelete}, *old, nil
}
