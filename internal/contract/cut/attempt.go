package cut

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chordkv/chord/node/kv"
)

const (
	// surveyTimeout allows for a server's rest, and for a replica that does not respond.
	surveyTimeout = RestFactor*MaxPause + 4*time.Second
	// resumeTimeout allows for a comparison of replicas. Writes do not wait for that.
	resumeTimeout = time.Minute
	// maxCauses limits the servers whose errors are reported.
	maxCauses = 5
)

// Cut is the result of an attempt.
type Cut struct {
	Pieces  []Piece  // cover the ring, in ascending order
	Reports []Report // by participant; zero for those that have not responded
}

// SurveyError means that the servers that have responded do not cover the ring.
type SurveyError struct {
	Err    error   // names the key ranges
	Causes []error // of the other servers
}

func (e *SurveyError) Error() string {
	return errors.Join(e.Err, errors.Join(e.Causes[:min(len(e.Causes), maxCauses)]...)).Error()
}

func (e *SurveyError) Unwrap() error { return e.Err }

// Attempt runs the protocol once. After an error, calls of the participants may still be in flight, and the caller must
// close their sessions. The result then has only the reports of the survey.
func Attempt(ctx context.Context, rt kv.Runtime, servers []Participant) (Cut, error) {
	surveys, err := survey(ctx, rt, servers)
	failed := Cut{Reports: surveys}
	if err != nil {
		return failed, err
	}
	var owners []int
	for i := range surveys {
		if len(surveys[i].Arcs) > 0 {
			owners = append(owners, i)
		}
	}
	err = onAll(ctx, rt, MaxPause, owners, func(ctx context.Context, i int) error { return servers[i].Pause(ctx) })
	if err != nil {
		return failed, fmt.Errorf("pause writes: %w", err)
	}
	reports := make([]Report, len(servers))
	err = onAll(ctx, rt, resumeTimeout, owners, func(ctx context.Context, i int) (err error) {
		reports[i], err = servers[i].Resume(ctx)
		return err
	})
	if err != nil {
		return failed, fmt.Errorf("resume writes: %w", err)
	}
	pieces, err := cover(reports)
	if err != nil {
		return failed, err
	}
	return Cut{pieces, reports}, nil
}

// survey collects reports until they cover the ring, so that it does not wait for a server that hangs and owns nothing.
func survey(ctx context.Context, rt kv.Runtime, servers []Participant) ([]Report, error) {
	ctx, cancel := rt.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	arriving, reports := make([]Report, len(servers)), make([]Report, len(servers))
	var causes []error
	share := 0.0
	rt.Gather(len(servers), func(i int) (err error) {
		arriving[i], err = servers[i].Survey(ctx)
		return err
	}, nil, func(i int, err error) (enough bool) {
		if err != nil {
			causes = append(causes, err)
			return false
		}
		reports[i] = arriving[i]
		for _, arc := range reports[i].Arcs {
			share += arc.Share()
		}
		if share < 0.999 { // saves sorting after every response
			return false
		}
		_, err = cover(reports)
		return err == nil
	})
	if _, err := cover(reports); err != nil {
		return reports, &SurveyError{err, causes}
	}
	return reports, nil
}

// onAll calls step for all owners concurrently. It returns at the first error, because the other owners may be paused.
func onAll(ctx context.Context, rt kv.Runtime, timeout time.Duration, owners []int, step func(context.Context, int) error) (failure error) {
	ctx, cancel := rt.WithTimeout(ctx, timeout)
	defer cancel()
	rt.Gather(len(owners), func(i int) error { return step(ctx, owners[i]) }, nil, func(_ int, err error) (enough bool) {
		failure = err
		return err != nil
	})
	return failure
}
