package experiment

import (
	"fmt"
	"math"
	"time"

	"github.com/chordkv/chord/sim"
)

// This file reports what became of a run's keys.

// operations counts the finished operations on keys. A stale get does not count as a success. A conflict does, because
// it is the correct response of an available ring.
func operations(t *sim.Totals) (succeeded, all int) {
	for _, op := range []*sim.OpTotals{&t.Puts, &t.Gets, &t.Deletes, &t.Changes, &t.Commands} {
		succeeded += op.Done - op.Stale + op.Conflicts
		all += op.Done + op.Failed + op.Unknown
	}
	return succeeded, all
}

func keyMetrics(res *sim.Result) []Metric {
	succeeded, all := operations(&res.Totals)
	written := float64(res.Keys.Written)
	return []Metric{
		{"ops_succeeded", "", "share of operations on keys that succeeded and were not stale, excluding preloads and aborted operations; conflicts count as successes", 5, float64(succeeded) / float64(all)},
		{"keys", "", "keys with an acknowledged write in the whole run", 0, written},
		{"keys_unavailable", "", "share of keys without a quorum at the end of the whole run", 5, float64(res.Keys.Unavailable) / written},
		{"mean_unavailable", "", "share of keys without a quorum, mean over time; excludes waits for a failover", 5, meanUnavailable(res)},
		{"keys_lost", "", "share of keys that lost an acknowledged value in the whole run", 5, float64(res.Keys.EverLost) / written},
		{"revived", "", "permanently crashed servers that were restarted for the recovery period", 0, float64(res.Revived)},
	}
}

func meanUnavailable(res *sim.Result) float64 {
	if res.Totals.Inspections == 0 {
		return math.NaN()
	}
	return res.Totals.Unavailable
}

// keysText says how many keys ended up unavailable or lost.
func keysText(res *sim.Result) string {
	k := res.Keys
	share := func(n int) string { return percent(float64(n) / float64(k.Written)) }
	text := fmt.Sprintf("Of %s keys, %s were unavailable at the end, and %s lost an acknowledged value.", groupDigits(int64(k.Written)), share(k.Unavailable), share(k.EverLost))
	if res.Revived > 0 {
		text += " Before the end, the simulator revived servers that had crashed for good."
	}
	if peers := PeersText(res.Peers); peers != "" {
		text += " " + peers
	}
	return text
}

// recoveryText is the verdict on a run whose recovery period has ended without a violation.
func recoveryText(res *sim.Result) string {
	recovered := fmt.Sprintf("The ring recovered %s after the faults ended", res.Healed.Round(time.Millisecond))
	switch {
	case res.Revived > 0:
		return fmt.Sprintf("%s, but the simulator had revived %d of the servers that crashed for good, because the scenario sets revive.", recovered, res.Revived)
	case res.Keys.EverLost > 0:
		return fmt.Sprintf("%s, but %s of its keys lost an acknowledged value.", recovered, groupDigits(int64(res.Keys.EverLost)))
	}
	return "All checks passed. " + recovered + "."
}

// addKeys draws the shares of unavailable and lost keys, even if both are 0 throughout.
func addKeys(r *Report, s *Series, res *sim.Result) {
	if res.Keys.Written == 0 || len(s.Rows) == 0 {
		return
	}
	unit, per := timeUnit(s)
	f := r.AddFigure("keys", "Unavailable and lost keys", Axis{Label: "virtual time [" + unit + "]"}, Axis{Label: "share of keys" + fractionUnit, FromZero: true, Percent: true})
	f.Caption = "A key is unavailable while its replicas have no quorum. It is lost from the loss of its last acknowledged value until it is written again."
	unavailable, lost := f.AddLine("unavailable", Ours, Curve), f.AddLine("lost", Ours, Curve)
	for _, row := range res.Rows {
		at, written := row.At.Seconds()/per, float64(max(1, row.Keys.Written))
		unavailable.Add(at, float64(row.Keys.Unavailable)/written)
		lost.Add(at, float64(row.Keys.Lost)/written)
	}
}
