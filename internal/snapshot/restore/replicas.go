package restore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const pollInterval = 200 * time.Millisecond

// replicas is what the owners report about their replica sets.
type replicas struct {
	behind  string // a problem of a running server, which repair should solve
	down    string // a problem that waiting does not solve
	copying bool   // a copy has advanced recently
}

// awaitReplicas waits until the running servers have all their replicas. A batch needs only a majority of its replica
// set, and in a ring that has just started, that set may still be a single server. The result says why replicas are
// still lacking, if they are. That is no error, because a ring with a quorum should serve.
func (s *session) awaitReplicas(ctx context.Context) (lacking string, _ error) {
	// Bound: patience, except while records are being copied. The closed ring gets no new ones.
	for began := time.Now(); ; {
		r, err := s.surveyReplicas(ctx)
		if err != nil {
			r.behind = err.Error()
		}
		if r.behind == "" || !r.copying && time.Since(began) > patience {
			return cmp.Or(r.behind, r.down), nil
		}
		if r.copying {
			began = time.Now()
		}
		if err := pace.Sleep(ctx, pollInterval); err != nil {
			return "", err
		}
	}
}

func (s *session) surveyReplicas(ctx context.Context) (r replicas, _ error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	addrs, err := s.members(ctx)
	if err != nil {
		return r, err
	}
	for _, addr := range addrs {
		conn, err := s.servers.conn(addr)
		if err != nil {
			return r, err
		}
		status, err := chordv1.NewAdminServiceClient(conn).Status(ctx, new(chordv1.StatusRequest))
		if err != nil {
			return r, fmt.Errorf("get the status of %s: %w", addr, err)
		}
		r.add(status, addrs)
	}
	return r, nil
}

func (r *replicas) add(owner *chordv1.StatusResponse, running []string) {
	m := owner.GetReplication()
	if m.GetIncomingShare() > 0 {
		r.behind = owner.GetAddr() + " does not own all its key ranges yet"
	}
	if got, want := int(m.GetSmallestSet()), min(int(owner.GetReplicas()), len(running)); got > 0 && got < want {
		r.behind = fmt.Sprintf("a key range of %s has %d of %d replicas", owner.GetAddr(), got, want)
	}
	for _, lag := range m.GetBehind() {
		if !slices.Contains(running, lag.GetAddr()) {
			r.down = lag.GetAddr() + " is not serving"
			continue
		}
		r.behind = lag.GetAddr() + " has not caught up"
		r.copying = r.copying || lag.GetCopied() > 0 && lag.GetIdleMs() < callTimeout.Milliseconds()
	}
}
