package redis

import (
	"github.com/chordkv/chord/internal/contract/feed"
	"github.com/chordkv/chord/internal/redis/hyperloglog"
)

const (
	errNotSketch     Error = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errCorruptSketch Error = "INVALIDOBJ Corrupted HLL object detected"
)

var hyperLogLogCommands = []Command{
	{
		Name: "pfadd", Syntax: "key [element ...]", Arity: -2, Flags: Write | DenyOOM | Fast, Keys: oneKey, Group: "hyperloglog", Since: "2.8.9",
		ParseKey: pfAdd,
	},
	{
		Name: "pfcount", Syntax: "key [key ...]", Arity: -2, Flags: ReadOnly, Keys: allKeys, Group: "hyperloglog", Since: "2.8.9",
		Differs:    NotAtomicAcrossTags + "; caches the count in the value only if the client may write the key",
		ParseQuery: pfCount, Cache: cacheCount,
	},
	{
		Name: "pfmerge", Syntax: "destkey [sourcekey ...]", Arity: -2, Flags: Write | DenyOOM, Keys: allKeys, Group: "hyperloglog", Since: "2.8.9",
		Differs:  NotAtomicAcrossTags,
		ParseTxn: pfMerge, stores: true,
	},
}

// sketch opens the value as a HyperLogLog. A missing value is an empty one.
func (v *Value) sketch() (*hyperloglog.Sketch, error) {
	if err := v.plain(); err != nil {
		return nil, err
	}
	if !v.found {
		return hyperloglog.New(), nil
	}
	s, err := hyperloglog.Open(v.bytes)
	if err != nil {
		return nil, errNotSketch
	}
	return s, nil
}

// putSketch stores a modified HyperLogLog, and keeps the value's expiry.
func (v *Value) putSketch(s *hyperloglog.Sketch) error {
	if len(s.Bytes()) > v.backing.Sizes.Most {
		return ErrStringTooLong
	}
	growth := len(s.Bytes())
	if v.written { // the previous sketch becomes garbage
		growth -= len(v.bytes)
	}
	if err := v.charge(max(growth, 0)); err != nil {
		return MemoryError(err)
	}
	v.edit(s.Bytes())
	v.private = s.Dense() // a sparse sketch may have written to its spare capacity
	v.notify(feed.PFAdd)
	return nil
}

func pfAdd(args [][]byte) (Change, error) {
	return func(v *Value, w *Reply) {
		changed, err := v.addToSketch(args[1:])
		if err != nil {
			w.Fail(err)
			return
		}
		w.Bool(changed)
	}, nil
}

// addToSketch reports whether it has created the value or changed a register. It changes nothing if it fails.
func (v *Value) addToSketch(elements [][]byte) (changed bool, err error) {
	s, err := v.sketch()
	if err != nil {
		return false, err
	}
	if v.private && s.Dense() { // a series of PFADD copies the value only once, and a dense update cannot fail
		s.Adopt()
	}
	for _, element := range elements {
		raised, err := s.Add(element)
		if err != nil {
			return false, errCorruptSketch
		}
		changed = changed || raised
	}
	if v.found && !changed {
		return false, nil
	}
	s.MarkStale()
	return true, v.putSketch(s)
}

func pfCount(args [][]byte) ([][]byte, Query, error) {
	return args[1:], func(values []*Value, w *Reply) error {
		if s, err := values[0].sketch(); err == nil && len(values) == 1 {
			if count, current := s.CachedCount(); current {
				w.Integer(count)
				return nil
			}
		}
		registers, _, err := unionOfSketches(values)
		if err == nil {
			w.Integer(registers.Count())
		}
		return err
	}, nil
}

// cacheCount is the Cache of PFCOUNT.
func cacheCount(v *Value) {
	s, err := v.sketch()
	if err != nil {
		return
	}
	if _, current := s.CachedCount(); current {
		return
	}
	var registers hyperloglog.Registers
	if registers.Include(s) == nil {
		s.CacheCount(registers.Count())
		v.edit(s.Bytes())
	}
}

// unionOfSketches also reports whether any of the values has the dense encoding. It decodes each distinct value once,
// because a short command can name a key any number of times.
func unionOfSketches(values []*Value) (registers *hyperloglog.Registers, dense bool, err error) {
	registers = new(hyperloglog.Registers)
	seen := make(map[*Value]bool)
	for _, v := range values {
		if seen[v] {
			continue
		}
		s, err := v.sketch()
		if err != nil {
			return nil, false, err
		}
		if registers.Include(s) != nil {
			return nil, false, errCorruptSketch
		}
		seen[v], dense = true, dense || s.Dense()
	}
	return registers, dense, nil
}

func pfMerge(args [][]byte) ([][]byte, Txn, error) {
	return args[1:], func(values []*Value, w *Reply) {
		if err := mergeSketches(values); err != nil {
			w.Fail(err)
			return
		}
		w.OK()
	}, nil
}

// mergeSketches stores the union of all values in the first one.
func mergeSketches(values []*Value) error {
	registers, dense, err := unionOfSketches(values)
	if err != nil {
		return err
	}
	s, err := values[0].sketch()
	if err != nil {
		return err
	}
	if dense && s.MakeDense() != nil || s.Merge(registers) != nil {
		return errCorruptSketch
	}
	return values[0].putSketch(s)
}
