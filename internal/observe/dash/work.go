package dash

import (
	"time"

	"github.com/chordkv/chord/internal/activity"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
)

// work is what a server has done between its start and some moment.
type work struct {
	at         time.Time
	operations activity.Totals
	repaired   float64 // bytes
}

// since returns the rates and latencies between an earlier moment and that of w.
func (w *work) since(earlier *work) *chordv1.Sample {
	seconds := max(w.at.Sub(earlier.at).Seconds(), 0.001)
	done := w.operations.Since(earlier.operations)
	return &chordv1.Sample{
		AtMs:  w.at.UnixMilli(),
		Reads: float64(done.Reads) / seconds, Writes: float64(done.Writes) / seconds, Errors: float64(done.Failed) / seconds,
		P50Ms: 1000 * done.Percentile(50).Seconds(), P99Ms: 1000 * done.Percentile(99).Seconds(),
		RepairedBytes: (w.repaired - earlier.repaired) / seconds,
	}
}
