package reconcile

import (
	"sync/atomic"
	"time"
)

// Progress counts the work of one repair, which can consist of several comparisons. A nil Progress ignores updates.
type Progress struct {
	Began time.Time
	Left  atomic.Int64 // records that are known to need copying
	Moved atomic.Int64 // records copied so far
	Bytes atomic.Int64 // bytes copied so far
}

// expect raises the estimate of the records that still need copying.
func (g *Progress) expect(records uint64) {
	if g != nil {
		g.Left.Store(int64(max(records, uint64(g.Left.Load()))))
	}
}

// compared records that the comparison with one replica has ended.
func (g *Progress) compared() {
	if g != nil {
		g.Left.Store(0)
	}
}

// add counts records that have been copied.
func (g *Progress) add(records, bytes int) {
	if g != nil {
		g.Moved.Add(int64(records))
		g.Bytes.Add(int64(bytes))
		g.Left.Store(max(0, g.Left.Load()-int64(records)))
	}
}
