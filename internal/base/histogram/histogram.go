package histogram

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// Buffer is a prometheus.Observer that delays its observations. It is safe for concurrent use.
type Buffer struct {
	mu     sync.Mutex
	n      int
	to     prometheus.Observer
	values [60]float64
}

// Observe implements prometheus.Observer.
func (b *Buffer) Observe(v float64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.values[b.n] = v
	b.n++
	if b.n == len(b.values) {
		b.flush()
	}
}

// flush passes the observations on. The caller holds the lock.
func (b *Buffer) flush() {
	for _, v := range b.values[:b.n] {
		b.to.Observe(v)
	}
	b.n = 0
}

// Buffers holds the buffers of one prometheus.Collector. The zero value is ready to use.
type Buffers struct {
	mu  sync.Mutex
	all map[prometheus.Observer]*Buffer
}

// Of returns the buffer of a histogram.
func (bs *Buffers) Of(histogram prometheus.Observer) *Buffer {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	if bs.all == nil {
		bs.all = make(map[prometheus.Observer]*Buffer)
	}
	if bs.all[histogram] == nil {
		bs.all[histogram] = &Buffer{to: histogram}
	}
	return bs.all[histogram]
}

// Flush passes all delayed observations on. The collector must call it before it reports its histograms.
func (bs *Buffers) Flush() {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	for _, b := range bs.all {
		b.mu.Lock()
		b.flush()
		b.mu.Unlock()
	}
}
