package resp

import "slices"

// copied returns a deep copy of args.
func copied(args [][]byte) [][]byte {
	own, _ := appendCopies(make([][]byte, 0, len(args)), make([]byte, 0, totalLen(args)), args)
	return own
}

// appendCopies appends the bytes of args to all, which must have room for them, and the copies to list.
func appendCopies(list [][]byte, all []byte, args [][]byte) ([][]byte, []byte) {
	for _, a := range args {
		from := len(all)
		all = append(all, a...)
		list = append(list, slices.Clip(all[from:]))
	}
	return list, all
}

// The capacity of an argStore.
const (
	argStoreArgs  = 64
	argStoreBytes = 2 << 10
)

// argStore holds copies of small commands in memory that can be reused.
type argStore struct {
	list  [][]byte
	bytes []byte
}

// copy returns a deep copy of args, which is valid until reset.
func (a *argStore) copy(args [][]byte) [][]byte {
	count, size := len(a.list)+len(args), len(a.bytes)+totalLen(args)
	if count > argStoreArgs || size > argStoreBytes {
		return copied(args)
	}
	// If the store grows, earlier copies keep using its old arrays.
	a.list, a.bytes = appendCopies(slices.Grow(a.list, len(args)), slices.Grow(a.bytes, totalLen(args)), args)
	return slices.Clip(a.list[count-len(args):])
}

func (a *argStore) reset() { a.list, a.bytes = emptied(a.list), a.bytes[:0] }
