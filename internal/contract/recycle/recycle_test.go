package recycle

import (
	"slices"
	"testing"
)

// Whatever was put before, Get returns zero elements that no other slice in use shares.
func TestSlicesAreZeroAndDistinct(t *testing.T) {
	var pool Slices[int]
	pool.Put(nil)
	pool.Put([]int{1, 2, 3}) // no pool has this capacity
	for _, n := range []int{0, 1, 2, 3, 4, 5, 4, 3, 511, 512, 513, 1024, 1024, 300} {
		a, b := pool.Get(n), pool.Get(n)
		for _, s := range [][]int{a, b} {
			if len(s) != n || slices.ContainsFunc(s[:cap(s)], func(v int) bool { return v != 0 }) {
				t.Fatalf("Get(%d) returned %v", n, s[:cap(s)])
			}
			for i := range s {
				s[i] = 1
			}
		}
		pool.Put(a)
		pool.Put(b)
	}
}

// A sync.Pool may drop any one item, so the test makes many attempts.
func TestMemoryIsReused(t *testing.T) {
	var lists Slices[int]
	var values Values[int]
	var sameList, sameValue bool
	for range 1000 {
		list, value := lists.Get(5), values.Get()
		*value = 7
		lists.Put(list)
		values.Put(value)
		sameList = sameList || &lists.Get(8)[0] == &list[0]
		sameValue = sameValue || *values.Get() == 7
	}
	if !sameList || !sameValue {
		t.Errorf("a slice was reused: %t; a value was reused: %t", sameList, sameValue)
	}
}
