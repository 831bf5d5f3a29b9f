package dash

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chordkv/chord/internal/activity"
	"github.com/chordkv/chord/internal/base/pace"
	"github.com/chordkv/chord/internal/observe/eventlog"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/gossip"
)

const (
	// samplesEvery and samplesFor are how often, and for how long, a process remembers what it did.
	samplesEvery = 10 * time.Second
	samplesFor   = time.Hour
	// troubleFor is for how long something that has failed counts.
	troubleFor = 10 * time.Minute
	// awayFor is for how long a process that is gone is remembered.
	awayFor = time.Hour
	// maxTold is how many events one answer has, the latest.
	maxTold = 256
	// maxAway is how many processes that are gone are remembered.
	maxAway = 4096
	// maxReplaced is how many of them are remembered beyond the number by which the ring has shrunk.
	maxReplaced = 16
)

// WitnessOptions are what a Witness needs of the process that it is in. All must be set.
type WitnessOptions struct {
	Log      *eventlog.Log
	Now      func() time.Time
	Status   func() *chordv1.StatusResponse
	Repaired func() float64                 // bytes that repairs have copied
	Static   func(*chordv1.ObserveResponse) // sets what the Witness does not know itself
	Departed func() []string                // the addresses of the peers that have left for good, whether or not gossip has said so
	Activity *activity.Tracker
}

// Witness knows what a process has done and heard lately, and tells those who watch the ring. It costs little enough to
// be there always, so that whoever looks at three o'clock knows what two o'clock was like.
type Witness struct {
	o WitnessOptions

	mu       sync.Mutex
	known    map[string]*chordv1.Acquaintance // other processes, by id
	peak     int                              // the most servers that were alive at once
	samples  []*chordv1.Sample                // the oldest first
	work     *work                            // at the last sample
	left     int64                            // records to repair then
	progress time.Time
	departed []string
}

// NewWitness returns a Witness that has seen nothing.
func NewWitness(o WitnessOptions) *Witness {
	return &Witness{o: o, known: map[string]*chordv1.Acquaintance{}, progress: o.Now()}
}

// Run remembers what the process does until ctx ends.
func (w *Witness) Run(ctx context.Context) {
	w.sample()
	for range pace.Every(ctx, samplesEvery) {
		w.sample()
	}
}

// sample remembers what the process has done since the last time.
func (w *Witness) sample() {
	status, now, departed := w.o.Status(), w.o.Now(), w.o.Departed()
	done := &work{at: now, operations: w.o.Activity.Totals(), repaired: w.o.Repaired()}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.departed = departed
	for id, a := range w.known {
		if a.State != string(eventlog.Alive) && a.State != string(eventlog.Left) && slices.Contains(departed, a.Addr) {
			w.known[id] = proto.CloneOf(a) // Responses in flight refer to the original.
			w.known[id].State = string(eventlog.Left)
		}
	}
	r := status.GetRepair()
	if r.GetLeft() < w.left || r.GetLeft() == 0 && r.GetBehind() == 0 {
		w.progress = now
	}
	w.left = r.GetLeft()
	if w.work != nil {
		s := done.since(w.work)
		s.Records, s.FreeBytes = status.GetRecords(), status.GetFreeBytes()
		if over := len(w.samples) + 1 - int(samplesFor/samplesEvery); over > 0 {
			w.samples = slices.Delete(w.samples, 0, over)
		}
		w.samples = append(w.samples, s)
	}
	w.work = done
}

// Hear takes in what gossip says of another process: a kind of event that is hearsay.
func (w *Witness) Hear(kind eventlog.Kind, m gossip.Member) {
	now, id := w.o.Now(), m.Identity.String()
	w.mu.Lock()
	was := w.known[id]
	news := was == nil || was.State != string(kind) || was.Addr != m.Addr || was.Incarnation != m.Identity.Incarnation
	if news {
		maps.DeleteFunc(w.known, func(_ string, a *chordv1.Acquaintance) bool { // a new one has taken the place of an old one
			return a.Addr == m.Addr && a.State != string(eventlog.Alive)
		})
		w.known[id] = &chordv1.Acquaintance{
			Process: m.Identity.Process[:], Incarnation: m.Identity.Incarnation, Vnodes: uint32(m.Identity.VNodes),
			Addr: m.Addr, Zone: m.Zone, Version: m.Version, State: string(kind), SinceMs: now.UnixMilli(), Launch: string(m.Launch), Failure: m.Failure,
		}
		w.forget(now)
	}
	w.mu.Unlock()
	if news {
		w.o.Log.Add(eventlog.Event{Kind: kind, Whom: id, Addr: m.Addr, Zone: m.Zone})
	}
}

// forget drops those that have been gone for long, or are too many. The caller holds mu.
func (w *Witness) forget(now time.Time) {
	var away []*chordv1.Acquaintance
	for id, a := range w.known {
		switch {
		case a.State == string(eventlog.Alive):
		case now.Sub(time.UnixMilli(a.SinceMs)) > awayFor:
			delete(w.known, id)
		default:
			away = append(away, a)
		}
	}
	slices.SortFunc(away, func(a, b *chordv1.Acquaintance) int { return cmp.Compare(b.SinceMs, a.SinceMs) })
	alive := len(w.known) - len(away)
	w.peak = min(max(w.peak, alive), len(w.known)) // a loss that has been forgotten no longer counts
	for _, a := range away[min(len(away), maxAway, w.peak-alive+maxReplaced):] {
		delete(w.known, idOf(a.Process))
	}
}

// Away returns how many processes are gone, and may come back.
func (w *Witness) Away() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forget(w.o.Now())
	for _, a := range w.known {
		if a.State == string(eventlog.Dead) || a.State == string(eventlog.Stopped) {
			n++
		}
	}
	return n
}

// Observe implements rpc.Observer.
func (w *Witness) Observe(request *chordv1.ObserveRequest) *chordv1.ObserveResponse {
	if request.GetActivity() {
		return &chordv1.ObserveResponse{Activity: activityToProto(w.o.Activity.Snapshot(time.Now()))}
	}
	m := &chordv1.ObserveResponse{Status: w.o.Status(), FreeBytesHourAgo: -1}
	w.o.Static(m)
	events, _, _ := w.o.Log.After(0)
	now := w.o.Now()
	m.Troubles = append(m.Troubles, troubles(events, now.Add(-troubleFor).UnixMilli())...)
	slices.SortStableFunc(m.Troubles, func(a, b *chordv1.Trouble) int { return cmp.Compare(b.LastMs, a.LastMs) })
	for _, e := range events[max(0, len(events)-maxTold):] {
		if e.Seq > request.GetAfter() {
			m.Events = append(m.Events, eventToProto(e))
		}
	}
	for i, n := range m.Status.GetNodes() {
		if known := uint32(len(n.GetGroup())); i == 0 || known < m.Group {
			m.Group = known
		}
		if !request.GetDetail() {
			n.Predecessor, n.Fingers, n.Group = nil, nil, nil
			n.Successors = n.Successors[:min(1, len(n.Successors))] // enough to tell whether the ring is split
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.forget(now)
	m.Troubles = slices.DeleteFunc(m.Troubles, func(t *chordv1.Trouble) bool {
		return t.Kind == string(eventlog.Unreachable) && slices.Contains(w.departed, t.Addr)
	})
	m.RepairProgressMs = w.progress.UnixMilli()
	if len(w.samples) > 0 {
		m.FreeBytesHourAgo = w.samples[0].FreeBytes
	}
	for _, s := range w.samples {
		if s.AtMs > request.GetSamplesAfterMs() {
			m.Samples = append(m.Samples, s)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(w.known)) {
		if a := w.known[id]; request.GetEverybody() || a.State != string(eventlog.Alive) {
			m.Known = append(m.Known, a)
		}
	}
	return m
}

// troubles sums up what has failed since a time, by kind and peer, the newest first.
func troubles(events []eventlog.Event, since int64) (all []*chordv1.Trouble) {
	for _, e := range slices.Backward(events) {
		if e.At < since {
			break
		}
		switch e.Kind {
		case eventlog.Unreachable, eventlog.Clock, eventlog.Violation, eventlog.Compared:
		default:
			continue
		}
		if e.Kind == eventlog.Compared && e.Error == "" {
			continue
		}
		at := slices.IndexFunc(all, func(t *chordv1.Trouble) bool { return t.Kind == string(e.Kind) && t.Addr == e.Addr })
		if at < 0 {
			at = len(all)
			all = append(all, &chordv1.Trouble{Kind: string(e.Kind), Addr: e.Addr, Text: e.Error, LastMs: e.At})
		}
		all[at].Count++
		all[at].FirstMs = e.At
	}
	return all
}
