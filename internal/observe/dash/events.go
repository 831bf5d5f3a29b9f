package dash

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/chordkv/chord/internal/observe/doctor"
)

const (
	// maxStreams is how many may look at once: browsers open up to six connections each.
	maxStreams = 16
	// stillThere is how often a stream without news says something, so that proxies keep it and clients trust it.
	stillThere = 15 * time.Second
	// streamWrite is how long a reader may take for what is written at once.
	streamWrite = 10 * time.Second
)

// What a stream says besides the events of the journal.
type (
	processEvent struct {
		Kind  string         `json:"k"`
		Value doctor.Process `json:"value"`
	}
	goneEvent struct {
		Kind    string `json:"k"`
		Process string `json:"process"`
	}
	reportEvent struct {
		Kind string `json:"k"`
		doctor.Report
	}
)

// stream is somebody who looks at the ring.
type stream struct {
	c        *collector
	w        http.ResponseWriter
	seq      uint64          // last event that was sent
	change   uint64          // last change
	reported uint64          // last change of the report
	told     map[string]bool // processes
	err      error
}

func (d *Dashboard) serveEvents(w http.ResponseWriter, r *http.Request) error {
	after := r.URL.Query().Get("after")
	if last := r.Header.Get("Last-Event-ID"); last != "" {
		after = last
	}
	seq, err := strconv.ParseUint(after, 10, 64)
	if err != nil && after != "" {
		return &Problem{http.StatusBadRequest, "INVALID", fmt.Sprintf(`the parameter "after" must be the seq field of an event or of the response to GET /api/v1/ring, but is %q`, after), "", false}
	}
	c := d.ring
	if !c.enter() {
		return &Problem{http.StatusServiceUnavailable, "CROWDED", fmt.Sprintf("too many open event streams (limit: %d)", maxStreams), "Close other dashboard tabs, or use another server.", true}
	}
	defer c.leave()
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // or nginx would keep events for itself
	s := &stream{c: c, w: w, seq: seq, told: map[string]bool{}}
	still := time.NewTicker(stillThere)
	defer still.Stop()
	s.print(": here\n\n")
	for s.err == nil {
		news := s.send()
		select {
		case <-news:
		case <-still.C:
			if d.allow(r) != nil {
				return nil // whoever asks again learns why
			}
			s.print(": still here\n\n")
		case <-c.ctx.Done():
			return nil
		case <-r.Context().Done():
			return nil
		}
	}
	return nil
}

// enter counts somebody who looks, unless there are too many.
func (c *collector) enter() bool {
	c.look()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.streams >= maxStreams || c.stopped {
		return false
	}
	c.streams++
	c.judge() // or the stream would begin with what was wrong when somebody looked last
	return true
}

func (c *collector) leave() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.streams--
	c.looked = time.Now()
}

// send tells what is new, and returns what is closed when there is more.
func (s *stream) send() <-chan struct{} {
	c := s.c
	c.mu.Lock()
	events, last, whole := c.log.After(s.seq)
	var live []any
	if !whole && s.seq > 0 {
		live, events = append(live, map[string]string{"k": "reset"}), nil
	}
	if c.reported > s.reported || s.change == 0 {
		live = append(live, reportEvent{"report", c.report})
	}
	for id, p := range c.seen {
		if p.changed > s.change {
			value := p.Process
			if p.nodesChanged <= s.change {
				value.Nodes = nil // as before
			}
			live = append(live, processEvent{"process", value})
		}
		s.told[id] = true
	}
	for id := range s.told {
		if c.seen[id] == nil {
			delete(s.told, id)
			live = append(live, goneEvent{"gone", id})
		}
	}
	s.seq, s.change, s.reported = last, max(c.change, 1), c.reported
	news := c.news
	c.mu.Unlock()
	var text []byte
	for _, e := range live {
		text = fmt.Appendf(text, "data: %s\n\n", encoded(e))
	}
	for _, e := range events {
		text = fmt.Appendf(text, "id: %d\ndata: %s\n\n", e.Seq, encoded(e))
	}
	if len(text) > 0 {
		s.print(string(text))
	}
	return news
}

// encoded returns what the API says, which always has a form in JSON.
func encoded(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return text
}

func (s *stream) print(text string) {
	out := http.NewResponseController(s.w)
	_ = out.SetWriteDeadline(time.Now().Add(streamWrite)) // where it is supported
	if _, s.err = s.w.Write([]byte(text)); s.err == nil {
		s.err = out.Flush()
	}
}
