package spool

import (
	"bufio"
	"bytes"
	"container/heap"
	"slices"
)

// runBytes is about how much memory a sort uses for elements. It needs another bufferBytes for each such run.
const runBytes = 32 << 20

// keyedOverhead is about how much memory an element takes besides its bytes.
const keyedOverhead = 128

type keyed struct {
	key     []byte
	element [][]byte
	rest    *bufio.Reader // of the element's run, during the merge
}

// sorted is an external merge sort: it writes sorted runs of the given size to a second file, and then merges them.
func (s *Elements) sorted(order func([][]byte) []byte, size int, visit func([][]byte) error) error {
	runs, err := NewElements()
	if err != nil {
		return err
	}
	defer runs.Close()
	var run []keyed
	var ends []int64
	held := 0
	endRun := func() error {
		slices.SortFunc(run, func(a, b keyed) int { return bytes.Compare(a.key, b.key) })
		for _, k := range run {
			runs.Add(k.element)
		}
		clear(run)
		run, ends, held = run[:0], append(ends, runs.size), 0
		return runs.out.Flush()
	}
	err = s.Each(nil, func(element [][]byte) error {
		k := keyed{key: order(element), element: element}
		run, held = append(run, k), held+keyedOverhead+len(k.key)
		for _, item := range element {
			held += len(item)
		}
		if held < size {
			return nil
		}
		return endRun()
	})
	if err != nil {
		return err
	}
	if err := endRun(); err != nil {
		return err
	}
	return runs.merge(ends, order, visit)
}

// merge visits the elements of the sorted runs that end at the given offsets.
func (s *Elements) merge(ends []int64, order func([][]byte) []byte, visit func([][]byte) error) error {
	var next heads
	advance := func(run *bufio.Reader) error {
		element, err := read(run)
		if element != nil {
			heap.Push(&next, &keyed{order(element), element, run})
		}
		return err
	}
	var from int64
	for _, to := range ends {
		if err := advance(s.section(from, to)); err != nil {
			return err
		}
		from = to
	}
	for len(next) > 0 {
		least := heap.Pop(&next).(*keyed)
		if err := visit(least.element); err != nil {
			return err
		}
		if err := advance(least.rest); err != nil {
			return err
		}
	}
	return nil
}

// heads is a heap of the next element of each run.
type heads []*keyed

func (h heads) Len() int           { return len(h) }
func (h heads) Less(i, j int) bool { return bytes.Compare(h[i].key, h[j].key) < 0 }
func (h heads) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *heads) Push(k any)        { *h = append(*h, k.(*keyed)) }

func (h *heads) Pop() any {
	last := len(*h) - 1
	k := (*h)[last]
	*h = (*h)[:last]
	return k
}
