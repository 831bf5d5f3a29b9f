package experiment

import (
	"context"
	"fmt"
)

// All returns all experiments, ordered by topic: static rings, failures, churn, storage and scale.
func All() []*Experiment {
	all := []*Experiment{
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
	for _, e := range all {
		run := e.Run
		e.Run = func(ctx context.Context, p Params, progress *Progress) (*Report, error) {
			r, err := run(ctx, p, progress)
			if r != nil {
				for _, t := range r.Tables {
					addIdenticalRows(r, t)
				}
				explainWithheld(r)
			}
			return r, err
		}
	}
	return all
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
