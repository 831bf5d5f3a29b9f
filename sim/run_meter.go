package sim

import (
	"errors"
	"math"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/chordkv/chord/internal/redis/program"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/sim/internal/nearestrank"
)

// meter counts what happens in a run: by interval of the series, and in all of the measured part.
type meter struct {
	rows    []Row
	row     Totals // of the present interval
	totals  Totals
	healed  time.Duration
	traffic []Traffic
	classes []classMeter // empty unless the scenario has classes

	series   time.Duration
	duration time.Duration
	warmup   time.Duration
	measures bool // between the end of the warm-up and that of the duration

	live      int
	joiners   int
	changed   time.Duration // when live changed last, or was summed up
	liveTime  serverTime
	joinTime  serverTime
	rowStart  time.Duration
	rowSent   Count  // by the beginning of the interval
	rowSteps  uint64 // by the same
	totalSent Count  // by the end of the warm-up
	lookups   Count  // the part of totalSent that belongs to the workload's lookups
}

func (m *meter) init(s Scenario) {
	m.series, m.duration, m.warmup = s.Series, s.Duration, s.Warmup
	m.row, m.totals = newTotals(2), newTotals(3)
	m.measures = m.warmup == 0
	for _, c := range s.Classes {
		m.classes = append(m.classes, classMeter{ClassTotals: ClassTotals{Name: c.Name, Totals: newTotals(3)}})
	}
}

// classMeter measures one class.
type classMeter struct {
	ClassTotals
	live     int
	liveTime serverTime
}

func (m *meter) classTotals() (list []ClassTotals) {
	for _, c := range m.classes {
		list = append(list, c.ClassTotals)
	}
	return list
}

// total applies a count to the totals of the run, and to those of a class.
func (m *meter) total(class int32, count func(t *Totals)) {
	count(&m.totals)
	if len(m.classes) > 0 {
		count(&m.classes[class].Totals)
	}
}

// maxLatency bounds what the histograms tell apart.
const maxLatency = time.Hour

func newTotals(digits int) Totals {
	latency := func() *hdrhistogram.Histogram { return hdrhistogram.New(1, maxLatency.Microseconds(), digits) }
	return Totals{
		Lookups: LookupTotals{Latency: latency()},
		Puts:    OpTotals{Latency: latency()}, Gets: OpTotals{Latency: latency()}, Deletes: OpTotals{Latency: latency()},
		Changes: OpTotals{Latency: latency()}, Commands: OpTotals{Latency: latency()},
	}
}

// reset begins a new interval.
func (t *Totals) reset() {
	for _, h := range []*hdrhistogram.Histogram{t.Lookups.Latency, t.Puts.Latency, t.Gets.Latency, t.Deletes.Latency, t.Changes.Latency, t.Commands.Latency} {
		h.Reset()
	}
	*t = Totals{
		Lookups: LookupTotals{Latency: t.Lookups.Latency, Hops: t.Lookups.Hops[:0], Timeouts: t.Lookups.Timeouts[:0]},
		Puts:    OpTotals{Latency: t.Puts.Latency}, Gets: OpTotals{Latency: t.Gets.Latency}, Deletes: OpTotals{Latency: t.Deletes.Latency},
		Changes: OpTotals{Latency: t.Changes.Latency}, Commands: OpTotals{Latency: t.Commands.Latency},
	}
}

// next returns when the meter must be told that time has passed.
func (m *meter) next() time.Duration {
	next := m.rowStart + m.series
	if m.warmsUp() {
		next = min(next, m.warmup)
	}
	return next
}

func (m *meter) warmsUp() bool { return !m.measures && m.totals.Measured == 0 }

// pass notes that time has passed, at most up to next. How often it is called in between makes no difference, not even
// of rounding.
func (m *meter) pass(w *World, keys func() KeyState, observe func(Row)) {
	now := w.Now()
	if now < m.next() {
		return
	}
	m.sum(now)
	if now == m.warmup && m.warmsUp() {
		m.measures = true
		w.resetTraffic()
		s := w.Stats()
		m.totalSent, m.lookups = s.Total(), s.Lookups
	}
	if now < m.rowStart+m.series {
		return
	}
	row := m.finishRow(w)
	row.Keys = keys()
	m.rows = append(m.rows, row)
	if observe != nil {
		observe(row)
	}
}

// sum adds the time since the last call to the time that processes were alive.
func (m *meter) sum(now time.Duration) {
	seconds := float64(m.live) * (now - m.changed).Seconds()
	m.row.NodeSeconds += seconds
	if m.measures {
		m.liveTime.add(m.live, now-m.changed)
		m.joinTime.add(m.joiners, now-m.changed)
		for i := range m.classes {
			m.classes[i].liveTime.add(m.classes[i].live, now-m.changed)
		}
	}
	m.changed = now
}

// serverTime is an exact sum of durations that may exceed the range of time.Duration. Rounding would make the totals
// depend on the rows of the series.
type serverTime struct{ whole, nanos int64 }

func (s *serverTime) add(servers int, d time.Duration) {
	nanos := s.nanos + int64(servers)*int64(d%time.Second)
	s.whole, s.nanos = s.whole+int64(servers)*int64(d/time.Second)+nanos/1e9, nanos%1e9
}

func (s *serverTime) seconds() float64 {
	return float64(s.whole) + float64(s.nanos)/1e9
}

// stop ends the measured part.
func (m *meter) stop(w *World) {
	m.sum(w.Now())
	s := w.Stats()
	m.totals.Sent = s.Total().minus(m.totalSent)
	m.totals.Lookups.Sent = s.Lookups.minus(m.lookups)
	m.totals.Measured = w.Now() - m.warmup
	m.totals.NodeSeconds, m.totals.JoiningSeconds = m.liveTime.seconds(), m.joinTime.seconds()
	m.traffic = w.traffic()
	for i := range m.classes {
		c := &m.classes[i]
		c.Totals.Measured, c.Totals.NodeSeconds = m.totals.Measured, c.liveTime.seconds()
		for _, h := range w.hosts {
			if t := &m.traffic[h.number]; int(h.seat.class) == i {
				t.Class, c.Totals.Sent.Bytes = c.Name, c.Totals.Sent.Bytes+t.Sent
			}
		}
	}
	m.measures = false
}

func (c Count) minus(d Count) Count {
	return Count{c.Messages - d.Messages, c.Bytes - d.Bytes, c.Wired - d.Wired, c.WireBytes - d.WireBytes}
}

func (m *meter) alive(h *Host, change int) {
	m.sum(h.w.Now())
	m.live += change
	if len(m.classes) > 0 {
		m.classes[h.seat.class].live += change
	}
}

func (m *meter) joining(h *Host, change int) {
	m.sum(h.w.Now())
	m.joiners += change
}

// event counts a change of the membership.
func (m *meter) event(h *Host, count func(t *Totals)) {
	count(&m.row)
	if m.measures || m.warmsUp() && h.w.Now() == m.warmup { // pass runs after the events of its moment
		m.total(h.seat.class, count)
	}
}

func countJoin(t *Totals)  { t.Joins++ }
func countLeave(t *Totals) { t.Leaves++ }
func countCrash(t *Totals) { t.Crashes++ }

// covers reports whether the totals count an operation: it began in the measured part, and is no preload.
func (m *meter) covers(op *Operation) bool {
	return op.Begin >= m.warmup && op.Begin < m.duration && !op.Preload
}

func (t *Totals) count(op *Operation) {
	switch op.Kind {
	case OpLookup:
		t.Lookups.count(op)
	case OpPut:
		t.Puts.count(op)
	case OpGet:
		t.Gets.count(op)
	case OpDelete:
		t.Deletes.count(op)
	case OpCas, OpIncr, OpTouch:
		t.Changes.count(op)
	default:
		t.Commands.count(op)
	}
}

func (t *LookupTotals) count(op *Operation) {
	switch op.Outcome {
	case Done:
		t.Right++
		if op.Late {
			t.Late++
		}
		if op.Skipped {
			t.Skipped++
		}
	case Wrong:
		t.Wrong++
	case Failed:
		t.Failed++
	default:
		t.Aborted++
		return
	}
	t.Retries += op.Attempts - 1
	if op.Outcome != Failed {
		t.Hops.Add(op.Hops)
		t.Timeouts.Add(op.Timeouts)
		record(t.Latency, op.Latency())
	}
}

func (t *OpTotals) count(op *Operation) {
	switch op.Outcome {
	case Done:
		t.Done++
		if !op.Result.Found {
			t.Missing++
		}
		if op.Judged {
			t.Judged++
		}
		if op.Stale {
			t.Stale++
		}
		record(t.Latency, op.Latency())
	case Unknown:
		t.Unknown++
	case Failed:
		t.Failed++
		if errors.Is(op.Err, node.ErrCondition) || errors.Is(op.Err, program.ErrChanged) {
			t.Conflicts++
		}
	default:
		t.Aborted++
		return
	}
	t.Retries += op.Attempts - 1
}

// record counts a latency, rounded up to a microsecond.
func record(h *hdrhistogram.Histogram, d time.Duration) {
	us := int64(math.Ceil(float64(min(d, maxLatency)) / float64(time.Microsecond)))
	_ = h.RecordValue(max(1, us)) // within the bounds of the histogram
}

// percentile returns a percentile of what was recorded, 0 if nothing was.
func percentile(h *hdrhistogram.Histogram, p int64) time.Duration {
	return time.Duration(nearestrank.Percentile(h, p)) * time.Microsecond
}

// finishRow ends an interval of the series and begins the next.
func (m *meter) finishRow(w *World) Row {
	now, s, t := w.Now(), w.Stats(), &m.row
	sent := s.Total().minus(m.rowSent)
	ops := t.Puts.Latency
	ops.Merge(t.Gets.Latency)
	ops.Merge(t.Deletes.Latency)
	ops.Merge(t.Changes.Latency)
	ops.Merge(t.Commands.Latency)
	row := Row{
		At: now, Live: m.live, Joins: t.Joins, Leaves: t.Leaves, Crashes: t.Crashes,
		LookupsRight: t.Lookups.Right, LookupsWrong: t.Lookups.Wrong, LookupsFailed: t.Lookups.Failed,
		MeanHops: t.Lookups.Hops.Mean(), MeanTimeouts: t.Lookups.Timeouts.Mean(),
		LookupP50: percentile(t.Lookups.Latency, 50), LookupP90: percentile(t.Lookups.Latency, 90), LookupP99: percentile(t.Lookups.Latency, 99),
		OpsDone: t.Puts.Done + t.Gets.Done + t.Deletes.Done + t.Changes.Done + t.Commands.Done, OpsUnknown: t.Puts.Unknown + t.Deletes.Unknown + t.Changes.Unknown + t.Commands.Unknown,
		OpsFailed: t.Puts.Failed + t.Gets.Failed + t.Deletes.Failed + t.Changes.Failed + t.Commands.Failed,
		OpP50:     percentile(ops, 50), OpP90: percentile(ops, 90), OpP99: percentile(ops, 99),
		Messages: perNode(sent.Messages, t.NodeSeconds), Bytes: perNode(sent.Bytes, t.NodeSeconds), WireBytes: perNode(sent.WireBytes, t.NodeSeconds),
		Steps: float64(s.Steps-m.rowSteps) / (now - m.rowStart).Seconds(), Pending: s.Pending, Tasks: s.Tasks,
	}
	m.rowStart, m.rowSent, m.rowSteps = now, s.Total(), s.Steps
	t.reset()
	return row
}
