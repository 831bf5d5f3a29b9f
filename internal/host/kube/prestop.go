package kube

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chordkv/chord/internal/base/pace"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

const (
	// endpointDelay is how long Kubernetes may take to stop sending new connections to a terminating pod.
	endpointDelay = 5 * time.Second
	retryInterval = time.Second
	// maxSilent is the number of consecutive failed requests after which the pod's server counts as down.
	maxSilent = 3
	// uninstallWait limits the wait when the StatefulSet or the permission to read it is gone. That usually means that
	// the ring is being uninstalled, so the other servers will not return.
	uninstallWait = 30 * time.Second
	// apiWait is how long a failing API server is retried before the pod assumes that it will return. Pods that scaling
	// down removes stop together, so a quorum can be lost if they wrongly assume that.
	apiWait = 30 * time.Second
)

// Servers sends administrative requests to the servers of a ring.
type Servers interface {
	// Status returns the status of the server at addr. With checkReplicas, that server waits for its peers.
	Status(ctx context.Context, addr string, checkReplicas bool) (*chordv1.StatusResponse, error)
	// Leave makes the server at addr hand off its data and leave the ring.
	Leave(ctx context.Context, addr string) error
}

// Pod identifies a pod of a StatefulSet.
type Pod struct {
	StatefulSet string
	Ordinal     int
	UID         string
}

// ParsePod derives the StatefulSet and the ordinal from a pod's name.
func ParsePod(name, uid string) (Pod, error) {
	i := strings.LastIndexByte(name, '-')
	ordinal, err := strconv.ParseUint(name[i+1:], 10, 31)
	if i < 1 || err != nil {
		return Pod{}, fmt.Errorf("%q is not the name of a StatefulSet's pod, such as chord-0", name)
	}
	return Pod{StatefulSet: name[:i], Ordinal: int(ordinal), UID: uid}, nil
}

// PreStop is the preStop hook of a pod.
type PreStop struct {
	Pod      Pod
	Addr     string // of the pod's server
	Data     string // the server's data directory
	Servers  Servers
	Replicas func(ctx context.Context, statefulSet string) (int, error) // see API.Replicas
}

// Run returns nil when the pod may stop. If ctx ends first, the error says what the pod was waiting for.
//
// A pod that scaling down removes makes its server leave the ring. Any other pod will return, and waits until the ring
// can do without it. Run repeats the decision in every round, because the StatefulSet can be scaled again meanwhile.
func (p *PreStop) Run(ctx context.Context) error {
	start, silent := time.Now(), 0
	waiting := errors.New("clients may still be connecting")
	// Bound: the end of ctx.
	for wait := endpointDelay; pace.Sleep(ctx, wait) == nil; wait = retryInterval {
		// A check of the replicas is slow while a peer hangs, and would make this server appear to be down.
		own, err := p.Servers.Status(ctx, p.Addr, false)
		if err != nil {
			// The kubelet also runs the hook for a server that has failed its liveness probe.
			if silent++; silent == maxSilent {
				return nil
			}
			continue
		}
		silent = 0
		err = p.try(ctx, own, time.Since(start))
		if err == nil {
			return nil
		}
		if ctx.Err() == nil {
			waiting = err
		}
	}
	return fmt.Errorf("the pod stops after %v, although that is not safe yet: %w", time.Since(start).Round(time.Second), waiting)
}

// try returns why the pod cannot stop yet.
func (p *PreStop) try(ctx context.Context, own *chordv1.StatusResponse, waited time.Duration) error {
	replicas, err := p.Replicas(ctx, p.Pod.StatefulSet)
	switch {
	case err == nil && replicas == 0: // the whole ring stops, and keeps its data
		return nil
	case err == nil && p.Pod.Ordinal >= replicas:
		return p.leave(ctx)
	case isGone(err) && waited >= uninstallWait:
		return nil
	case !own.GetReady(): // a server outside the ring is missing already
		return nil
	case err != nil && waited < apiWait:
		return err
	case err != nil:
		replicas = int(own.GetReplicas())
	}
	return checkRing(ctx, p.Servers, own.GetAddr(), replicas)
}

// leave writes the note first, because a server that has left exits, which also ends the hook.
func (p *PreStop) leave(ctx context.Context) error {
	// If the disk is full, it is better to leave without the note than to disappear without leaving.
	noteErr := noteRemoved(p.Data, p.Pod.UID)
	if err := p.Servers.Leave(ctx, p.Addr); err != nil {
		return errors.Join(fmt.Errorf("leave the ring: %w", err), noteErr)
	}
	return nil
}

// isGone reports whether the StatefulSet, the pod's service account or its Role no longer exists.
func isGone(err error) bool {
	code := statusOf(err)
	return code == http.StatusNotFound || code == http.StatusUnauthorized || code == http.StatusForbidden
}
