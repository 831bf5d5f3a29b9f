package experiment

import "fmt"

// All returns all experiments, ordered by topic: static rings, failures, churn, storage and scale.
func All() []*Experiment {
	return []*Experiment{
		loadBalance(),
		pathLengths(),
		stretch(),
		simultaneousFailures(),
		churnToN(),
		churnSIGCOMM(),
		churnP2PSim(),
		oneHop(),
		nearReads(),
		falseSuspicion(),
		churnBamboo(),
		sessions(),
		churnKeys(),
		partitionHeal(),
		cutLinks(),
		convergence(),
		zoneLoss(),
		durability(),
		availability(),
		scale(),
	}
}

// Find returns the experiment with the given name, or nil.
func Find(name string) *Experiment {
	for _, e := range All() {
		if e.Name == name {
			return e
		}
	}
	return nil
}

// summarize says how many of the figures that were compared agree.
func summarize(r *Report) string {
	ok, missed := r.Verdicts()
	if missed == 0 {
		return fmt.Sprintf("All %d comparisons are within tolerance.", ok)
	}
	return fmt.Sprintf("Comparisons outside the tolerance: %d of %d.", missed, ok+missed)
}
