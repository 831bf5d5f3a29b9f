package contract

import (
	"sync"

	"github.com/chordkv/chord/internal/contract/arcset"
	"github.com/chordkv/chord/ring"
)

// refilledParts collects the refilled parts of each lost key range, because kv.Store.Refilled takes only a whole one.
type refilledParts struct {
	mu    sync.Mutex
	parts map[ring.Arc][]ring.Arc
}

// remaining returns the parts of the lost ranges that have not been refilled.
func (r *refilledParts) remaining(lost []ring.Arc) (left []ring.Arc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, whole := range lost {
		left = append(left, arcset.Without([]ring.Arc{whole}, r.parts[whole]...)...)
	}
	return left
}

// add notes a refilled part, and returns the lost ranges that it completes.
func (r *refilledParts) add(lost []ring.Arc, part ring.Arc) (complete []ring.Arc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	parts := make(map[ring.Arc][]ring.Arc)
	for _, whole := range lost {
		added := whole.Overlap(part)
		parts[whole] = append(r.parts[whole], added...)
		if len(added) > 0 && len(arcset.Without([]ring.Arc{whole}, parts[whole]...)) == 0 {
			complete = append(complete, whole)
		}
	}
	r.parts = parts
	return complete
}

func (r *refilledParts) forget(whole ring.Arc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.parts, whole)
}
