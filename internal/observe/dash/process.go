package dash

import (
	"context"
	"net/http"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
	"github.com/chordkv/chord/internal/observe/eventlog"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// ref is a node of a process.
type ref struct {
	ID   string `json:"id"`
	Addr string `json:"addr"`
}

// processAnswer is GET processes/{id}.
type processAnswer struct {
	Process doctor.Process   `json:"process"`
	Nodes   []nodeDetail     `json:"nodes"`
	History history          `json:"history"`
	Events  []eventlog.Event `json:"events"`
}

type nodeDetail struct {
	ref
	Share       float64 `json:"share"`
	Serving     bool    `json:"serving"`
	Settled     bool    `json:"settled"`
	Degraded    bool    `json:"degraded,omitempty"`
	Predecessor ref     `json:"predecessor"`
	Successors  []ref   `json:"successors"`
	Fingers     []ref   `json:"fingers"`
	Group       []ref   `json:"group"`

	FingerTable []fingerRun `json:"finger_table"`
}

func refOf(m *chordv1.Ref) ref { return ref{idOf(m.GetId()), m.GetAddr()} }

func refsOf(all []*chordv1.Ref) []ref {
	refs := make([]ref, len(all))
	for i, m := range all {
		refs[i] = refOf(m)
	}
	return refs
}

func (d *Dashboard) serveProcess(w http.ResponseWriter, r *http.Request) error {
	c, id := d.ring, r.PathValue("id")
	c.look()
	c.mu.Lock()
	s := c.seen[id]
	if s == nil {
		c.mu.Unlock()
		return &Problem{http.StatusNotFound, "NOT_FOUND", "no such server", "", false}
	}
	answer := processAnswer{Process: s.Process, Nodes: []nodeDetail{}, History: historyOf(s.samples)}
	events := append([]eventlog.Event{}, s.past...)
	all, _, _ := c.log.After(0)
	for _, e := range all {
		if e.Process == id || e.Whom == id {
			events = append(events, e)
		}
	}
	c.mu.Unlock()
	answer.Events = latest(events)
	for _, n := range d.detail(r.Context(), answer.Process) {
		answer.Nodes = append(answer.Nodes, nodeDetail{
			ref: refOf(n.GetSelf()), Share: n.GetShare(), Serving: n.GetServing(), Settled: n.GetSettled(), Degraded: n.GetDegraded(),
			Predecessor: refOf(n.GetPredecessor()), Successors: refsOf(n.GetSuccessors()), Fingers: refsOf(n.GetFingers()), Group: refsOf(n.GetGroup()),
			FingerTable: fingerTableOf(n),
		})
	}
	return writeJSON(w, answer)
}

// detail asks a process for all about its nodes. What does not answer has none: that it does not is in its Process.
func (d *Dashboard) detail(ctx context.Context, p doctor.Process) []*chordv1.NodeStatus {
	request := &chordv1.ObserveRequest{After: uint64(time.Now().UnixMilli()), SamplesAfterMs: time.Now().UnixMilli(), Detail: true}
	if p.ID == d.o.Self {
		return d.o.Witness.Observe(request).GetStatus().GetNodes()
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := d.o.Ask(ctx, p.Addr, request)
	if err != nil || idOf(answer.GetStatus().GetProcess()) != p.ID || !finite(answer) {
		return nil
	}
	return answer.GetStatus().GetNodes()
}
