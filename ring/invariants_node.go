package ring

import (
	"errors"
	"fmt"
)

// Check verifies the invariants listed at [State], which hold for a single node regardless of what other nodes do.
// Check returns nil, or one error that describes all violations. A violation is a bug in this package.
func (s *State) Check() error {
	var errs []error
	if len(s.succs) > s.r {
		errs = append(errs, fmt.Errorf("ring: %s has %d successors, but at most %d are allowed", s.self, len(s.succs), s.r))
	}
	last := s.self.ID
	for i, e := range s.succs {
		if !Between(last, e.ID, s.self.ID) {
			errs = append(errs, fmt.Errorf("ring: the successor list of %s is not in clockwise order at entry %d (%s)", s.self, i, e))
			break
		}
		last = e.ID
	}
	switch {
	case s.pred.IsZero():
		errs = append(errs, fmt.Errorf("ring: %s has no predecessor", s.self))
	case s.pred.ID == s.self.ID && len(s.succs) > 0:
		errs = append(errs, fmt.Errorf("ring: %s is its own predecessor, although it has the successor %s", s.self, s.succs[0]))
	}
	last = s.Reach()
	for i, f := range s.fingers {
		if f.ID == s.self.ID || !Between(last, f.ID, s.self.ID) {
			errs = append(errs, fmt.Errorf("ring: the finger table of %s is not in clockwise order at entry %d (%s)", s.self, i, f))
			break
		}
		last = f.ID
	}
	return errors.Join(errs...)
}
