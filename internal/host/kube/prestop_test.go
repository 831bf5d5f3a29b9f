package kube

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/testutil/raced"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// fakeRing is a ring of servers named a, b, c and so on, and its StatefulSet. The hook belongs to the third pod, c.
type fakeRing struct {
	servers  map[string]*chordv1.StatusResponse
	replicas int
	apiErr   error
	leaveErr error
	left     bool
	slow     bool        // checks of the replicas time out
	round    func(n int) // called before each round of the hook, counting from 1
	rounds   int
}

func newFakeRing(size int) *fakeRing {
	r := &fakeRing{servers: map[string]*chordv1.StatusResponse{}, replicas: size, round: func(int) {}}
	ref := func(i int) *chordv1.Ref { return &chordv1.Ref{Addr: string(rune('a' + i%size))} }
	for i := range size {
		node := &chordv1.NodeStatus{Settled: true, Predecessor: ref(i + size - 1), Group: []*chordv1.Ref{ref(i), ref(i + 1), ref(i + 2)}[:min(size, 3)]}
		r.servers[ref(i).GetAddr()] = &chordv1.StatusResponse{Addr: ref(i).GetAddr(), Ready: true, Replicas: 3, Nodes: []*chordv1.NodeStatus{node}}
	}
	return r
}

func (r *fakeRing) Status(_ context.Context, addr string, checkReplicas bool) (*chordv1.StatusResponse, error) {
	if checkReplicas && r.slow {
		return nil, context.DeadlineExceeded
	}
	if addr == "c" && !checkReplicas {
		r.rounds++
		r.round(r.rounds)
	}
	if s := r.servers[addr]; s != nil {
		return s, nil
	}
	return nil, errors.New("connection refused")
}

func (r *fakeRing) Leave(context.Context, string) error {
	r.left = r.leaveErr == nil
	return r.leaveErr
}

func TestPreStop(t *testing.T) {
	const limit = time.Minute
	bIsDown := func(r *fakeRing) { delete(r.servers, "b") }
	for _, c := range []struct {
		name  string
		size  int
		setup func(r *fakeRing)
		after time.Duration // virtual time
		left  bool
		err   string
	}{
		{name: "a healthy ring", size: 3, setup: func(*fakeRing) {}, after: endpointDelay},
		{name: "a server is down", size: 3, setup: bIsDown, after: limit, err: "b does not respond"},
		{name: "a distant server is down", size: 9, setup: func(r *fakeRing) { delete(r.servers, "h") }, after: limit, err: "h does not respond"},
		{name: "a server hangs", size: 3, setup: func(r *fakeRing) { r.slow = true }, after: limit, err: "deadline exceeded"},
		{name: "a server is stopping", size: 3, setup: func(r *fakeRing) { r.servers["a"].Draining = true }, after: limit, err: "a is not serving"},
		{name: "a server is joining", size: 3, setup: func(r *fakeRing) { r.servers["a"].Ready = false }, after: limit, err: "a is not serving"},
		{name: "the ring waits for a server", size: 5, setup: func(r *fakeRing) { r.servers["e"].Repair = &chordv1.RepairStatus{Held: 1} }, after: limit, err: "e: a replica is down"},
		{name: "the ring has dropped a server", size: 3, setup: func(r *fakeRing) { r.servers["c"].Nodes[0].Group = r.servers["c"].Nodes[0].Group[:2] }, after: limit, err: "has 2 of 3 replicas"},
		{name: "an old server repairs", size: 3, setup: func(r *fakeRing) { r.servers["a"].Nodes[0].Settled = false }, after: limit, err: "a: replicas are being repaired"},
		{name: "a replica catches up", size: 3, setup: func(r *fakeRing) {
			r.servers["a"].Unsettled = "not in sync"
			r.round = func(n int) {
				if n == 11 {
					r.servers["a"].Unsettled = ""
				}
			}
		}, after: endpointDelay + 10*retryInterval},
		{name: "the server was drained", size: 3, setup: func(r *fakeRing) { r.servers["c"].Draining, r.servers["c"].Unsettled = true, "draining" }, after: endpointDelay},
		{name: "a restore is unfinished", size: 3, setup: func(r *fakeRing) { r.servers["a"].Restoring, r.servers["a"].Unsettled = true, "restoring" }, after: endpointDelay},
		{name: "the server has not joined", size: 3, setup: func(r *fakeRing) { bIsDown(r); r.servers["c"].Ready = false }, after: endpointDelay},
		{name: "the server does not respond", size: 3, setup: func(r *fakeRing) { delete(r.servers, "c") }, after: endpointDelay + (maxSilent-1)*retryInterval},
		{name: "scaled to zero", size: 3, setup: func(r *fakeRing) { bIsDown(r); r.replicas = 0 }, after: endpointDelay},
		{name: "scaled down", size: 3, setup: func(r *fakeRing) { r.replicas = 2 }, after: endpointDelay, left: true},
		{name: "scaled down to this pod", size: 5, setup: func(r *fakeRing) { r.replicas = 3 }, after: endpointDelay},
		{name: "leaving fails", size: 3, setup: func(r *fakeRing) { r.replicas, r.leaveErr = 2, errors.New("no quorum") }, after: limit, err: "leave the ring: no quorum"},
		{name: "scaled up again", size: 3, setup: func(r *fakeRing) {
			r.leaveErr = errors.New("no quorum")
			r.round = func(n int) { r.replicas = min(n, 3) }
		}, after: endpointDelay + 2*retryInterval},
		{name: "no API server", size: 3, setup: func(r *fakeRing) { r.replicas, r.apiErr = 0, errors.New("timeout") }, after: apiWait},
		{name: "scaled down while the API server fails briefly", size: 3, setup: func(r *fakeRing) {
			r.replicas = 2
			r.round = func(n int) { r.apiErr = map[bool]error{true: errors.New("timeout")}[n < 3] }
		}, after: endpointDelay + 2*retryInterval, left: true},
		{name: "no API server, and a server is down", size: 3, setup: func(r *fakeRing) { bIsDown(r); r.replicas, r.apiErr = 0, errors.New("timeout") }, after: limit, err: "b does not respond"},
		{name: "uninstalled", size: 3, setup: func(r *fakeRing) { bIsDown(r); r.apiErr = &statusError{code: http.StatusUnauthorized} }, after: uninstallWait},
	} {
		t.Run(c.name, func(t *testing.T) {
			raced.Bubble(t, func(t *testing.T) {
				r := newFakeRing(c.size)
				c.setup(r)
				hook := PreStop{
					Pod: Pod{"chord", 2, "uid"}, Addr: "c", Data: t.TempDir(), Servers: r,
					Replicas: func(context.Context, string) (int, error) { return r.replicas, r.apiErr },
				}
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				start := time.Now()
				err := hook.Run(ctx)
				if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
					t.Errorf("got the error %v, want %q", err, c.err)
				}
				if got := time.Since(start); got != c.after || r.left != c.left {
					t.Errorf("returned after %v with left=%v, want %v and %v", got, r.left, c.after, c.left)
				}
				if note, err := os.ReadFile(filepath.Join(hook.Data, removedName)); c.left && string(note) != "uid\n" {
					t.Errorf("got the note %q, %v", note, err)
				}
			})
		})
	}
}

func TestParsePod(t *testing.T) {
	if got, err := ParsePod("my-ring-2-10", "uid"); err != nil || got != (Pod{"my-ring-2", 10, "uid"}) {
		t.Errorf("got %v, %v", got, err)
	}
	for _, name := range []string{"", "7", "-7", "chord", "chord-", "chord-x7k2p", "chord-+1"} {
		if got, err := ParsePod(name, "uid"); err == nil {
			t.Errorf("%q: got %v, want an error", name, got)
		}
	}
}
