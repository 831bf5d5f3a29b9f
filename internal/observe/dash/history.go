package dash

import (
	"math"
	"net/http"

	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// history is what one process did in the last hour, or all. Where nothing is known there is null.
type history struct {
	Every         int64      `json:"every_ms"`
	End           int64      `json:"end"` // time of the last
	Reads         []*float64 `json:"reads"`
	Writes        []*float64 `json:"writes"`
	Errors        []*float64 `json:"errors"`
	P50           []*float64 `json:"p50_ms"`
	P99           []*float64 `json:"p99_ms"`
	RepairedBytes []*float64 `json:"repaired_bytes"`
	Records       []*float64 `json:"records"`
	FreeBytes     []*float64 `json:"free_bytes"`
}

// historyOf puts the samples of processes together, which took them at different times: what happened in the same ten
// seconds is added up, but the quantiles are those of the slowest, and the free space is that of the fullest disk.
func historyOf(all ...[]*chordv1.Sample) history {
	every := samplesEvery.Milliseconds()
	first, last := int64(math.MaxInt64), int64(0)
	for _, samples := range all {
		for _, s := range samples {
			first, last = min(first, s.GetAtMs()/every), max(last, s.GetAtMs()/every)
		}
	}
	first = max(first, last-int64(samplesFor/samplesEvery)+1)
	h := history{Every: every, End: last * every}
	sum := func(a, b float64) float64 { return a + b }
	for _, row := range []struct {
		to    *[]*float64
		value func(*chordv1.Sample) float64
		both  func(a, b float64) float64
	}{
		{&h.Reads, (*chordv1.Sample).GetReads, sum},
		{&h.Writes, (*chordv1.Sample).GetWrites, sum},
		{&h.Errors, (*chordv1.Sample).GetErrors, sum},
		{&h.P50, (*chordv1.Sample).GetP50Ms, math.Max},
		{&h.P99, (*chordv1.Sample).GetP99Ms, math.Max},
		{&h.RepairedBytes, (*chordv1.Sample).GetRepairedBytes, sum},
		{&h.Records, func(s *chordv1.Sample) float64 { return float64(s.GetRecords()) }, sum},
		{&h.FreeBytes, func(s *chordv1.Sample) float64 { return float64(s.GetFreeBytes()) }, math.Min},
	} {
		*row.to = make([]*float64, max(0, last-first+1))
		for _, samples := range all {
			for _, s := range samples {
				at := s.GetAtMs()/every - first
				if at < 0 {
					continue
				}
				value := row.value(s)
				if was := (*row.to)[at]; was != nil {
					value = row.both(*was, value)
				}
				(*row.to)[at] = &value
			}
		}
	}
	return h
}

func (d *Dashboard) serveHistory(w http.ResponseWriter, _ *http.Request) error {
	c := d.ring
	c.look()
	c.mu.Lock()
	var all [][]*chordv1.Sample
	for _, s := range c.seen {
		all = append(all, s.samples)
	}
	c.mu.Unlock()
	return writeJSON(w, historyOf(all...))
}
