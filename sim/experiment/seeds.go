package experiment

import (
	"context"
	"fmt"
	"slices"
)

// seeded runs each of n settings as often as the parameter "seeds" says, and returns the finished runs by setting. The
// callback gets the parameters with the seed of its run. All settings use the same seeds. The result is nil if no run
// has finished.
func seeded[T any](ctx context.Context, p Params, progress *Progress, label string, n int,
	run func(ctx context.Context, p Params, setting int, at *Point) (T, error),
) ([][]T, error) {
	seeds := p.Int("seeds")
	if seeds < 1 {
		return nil, fmt.Errorf("parameter seeds: the value is %d, but must be at least 1", seeds)
	}
	points, err := Points(ctx, p, progress, label, n*seeds, func(ctx context.Context, i int, at *Point) (T, error) {
		own := p
		own.Seed += uint64(i % seeds)
		return run(ctx, own, i/seeds, at)
	})
	if len(finished(points)) == 0 {
		return nil, err
	}
	var runs [][]T
	for group := range slices.Chunk(points, seeds) {
		runs = append(runs, finished(group))
	}
	return runs, err
}

// started drops the settings that have no finished run.
func started[T any](runs [][]T) [][]T {
	return slices.DeleteFunc(runs, func(group []T) bool { return len(group) == 0 })
}

// total adds up numbers over runs.
func total[T any](runs []T, of func(T) int) (n int) {
	for _, run := range runs {
		n += of(run)
	}
	return n
}

// cell returns the estimate as a table cell. A single run gives a plain number, so that the data files have no empty
// columns for intervals.
func (e Estimate) cell() any {
	if e.N == 1 {
		return e.Mean
	}
	return e
}

// meanCell returns the mean of a figure over runs as a table cell.
func meanCell[T any](runs []T, figure func(T) float64) any { return across(runs, figure).cell() }
