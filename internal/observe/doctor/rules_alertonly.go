package doctor

// AlertOnlyRules returns the rules that have alerts but no findings. Their thresholds are the operator's policy, which
// can be edited in Prometheus, and they say nothing about the ring's health.
func AlertOnlyRules() []Rule {
	return []Rule{{
		Severity: Soon,
		Do:       "Check the job that runs `chord snapshot save`.",
		Section:  "backup.md#monitoring-snapshots",
		Alerts: []Alert{{
			// The newest snapshot of a daily job is a day old plus the time that the job takes. The chart allows six hours.
			Name: "ChordSnapshotOverdue", Expr: "time() - (max by (job) (chord_last_snapshot_timestamp_seconds) > 0) > 30 * 3600", For: "5m",
			Summary: "The last snapshot of the ring is {{ $value | humanizeDuration }} old",
		}},
	}}
}
