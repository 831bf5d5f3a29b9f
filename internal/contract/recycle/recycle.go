package recycle

import (
	"math/bits"
	"sync"
	"unsafe"

	"github.com/chordkv/chord/node/kv"
)

// The pools that several packages share, because a slice is filled in one package and used up in another.
var (
	Ops     Slices[kv.Op]
	Records Slices[kv.Record]
	Wants   Slices[kv.Want]
	Found   Slices[kv.Found]
)

// classes is the number of pooled capacities, which are the powers of two from 1 to 512.
const classes = 10

// Slices is a pool of slices. The zero value is ready to use, and is safe for concurrent use.
type Slices[T any] struct {
	// The pools hold pointers to the first elements, because storing a slice in an interface would allocate.
	byClass [classes]sync.Pool
}

// Get returns a slice of n zero elements.
func (p *Slices[T]) Get(n int) []T {
	class := bits.Len(uint(n - 1))
	if class >= classes { // as it is for n = 0
		return make([]T, n)
	}
	if first, ok := p.byClass[class].Get().(*T); ok {
		return unsafe.Slice(first, 1<<class)[:n]
	}
	return make([]T, n, 1<<class)
}

// Put clears a slice and keeps it for reuse. Nothing may use the slice's array afterward, and the elements beyond its
// length must be zero.
func (p *Slices[T]) Put(s []T) {
	class := bits.Len(uint(cap(s) - 1))
	if class < classes && cap(s) == 1<<class {
		clear(s)
		p.byClass[class].Put(unsafe.SliceData(s))
	}
}

// Values is a pool of single values. The zero value is ready to use, and is safe for concurrent use.
type Values[T any] struct{ pool sync.Pool }

// Get returns a value that was passed to Put, as it was then, or else a new zero value.
func (p *Values[T]) Get() *T {
	if v, ok := p.pool.Get().(*T); ok {
		return v
	}
	return new(T)
}

// Put keeps a value for reuse. The caller must first clear the fields that refer to other memory.
func (p *Values[T]) Put(v *T) { p.pool.Put(v) }
