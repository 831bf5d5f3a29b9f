package owner

import (
	"slices"
	"sync"
)

// repairs limits how many virtual nodes of a server repair at the same time. The others wait in a FIFO queue.
type repairs struct {
	mu      sync.Mutex
	running int
	waiting []*Node
}

// begin reports whether a node may start its repair now. If the limit has been reached, it queues the node.
func (r *repairs) begin(n *Node, most int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running == most {
		r.waiting = append(r.waiting, n)
		return false
	}
	r.running++
	return true
}

// end records that a repair has ended. It returns the queued node that takes over its slot, or nil if there is none.
func (r *repairs) end() (next *Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) == 0 {
		r.running--
		return nil
	}
	next = r.waiting[0]
	r.waiting = slices.Delete(r.waiting, 0, 1)
	return next
}

// inLine returns the length of the queue.
func (r *repairs) inLine() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.waiting)
}
