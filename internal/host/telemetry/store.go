package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/node/store"
)

// pebbleCollector shows the inside of a store on disk.
type pebbleCollector struct {
	metrics func() store.Metrics
}

// Store returns the metrics of a store on disk.
func Store(metrics func() store.Metrics) prometheus.Collector { return &pebbleCollector{metrics} }

var descSync = desc("store_log_sync_seconds", "Duration of write-ahead log syncs.")

// pebbleFigures are the single values among them.
var pebbleFigures = []struct {
	desc  *prometheus.Desc
	kind  prometheus.ValueType
	value func(store.Metrics) float64
}{
	{
		desc("store_corrupt_reads_total", "Reads that found a record or block with a bad checksum."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.CorruptRecords) },
	},
	{
		desc("store_lost_stretches", "Key ranges in which unreadable data has been removed and repair has not yet restored it."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.Lost) },
	},
	{
		desc("store_tree_errors_total", "Times that a disk scrub found stored records that did not match their hash in the Merkle tree, which repair uses to compare replicas."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.TreeErrors) },
	},
	{
		desc("store_full", "1 if writes are rejected for lack of space."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return oneIf(m.Full) },
	},
	{
		desc("store_ballast_bytes", "Disk space reserved for recovering from a full disk; 0 once the reserve has been released."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.BallastBytes) },
	},
	{
		desc("store_slow_writes_total", "Writes that waited for the disk for longer than 5 seconds."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.SlowWrites) },
	},
	{
		desc("store_write_stalls_total", "Write stalls caused by flushes or compactions."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.WriteStalls) },
	},
	{
		desc("store_log_input_bytes_total", "Bytes submitted to the write-ahead log."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.WALBytesIn) },
	},
	{
		desc("store_log_written_bytes_total", "Bytes that the write-ahead log wrote to disk."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.WALBytesWritten) },
	},
	{
		desc("store_flushes_total", "Memtables flushed to SSTables."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.Flushes) },
	},
	{
		desc("store_compactions_total", "Compactions of tables."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.Compactions) },
	},
	{
		desc("store_compaction_failures_total", "Failed compactions, which are retried."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.CompactionFailures) },
	},
	{
		desc("store_compaction_seconds_total", "Time spent in compactions."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return m.CompactionTime.Seconds() },
	},
	{
		desc("store_compaction_debt_bytes", "Estimated bytes that still need to be compacted."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.CompactionDebt) },
	},
	{
		desc("store_read_amplification", "Read amplification: the number of SSTables that a read of a missing key would search if there were no Bloom filters."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.ReadAmplification) },
	},
	{
		desc("store_memtable_bytes", "Size of the memtables."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.MemTableBytes) },
	},
	{
		desc("store_cache_bytes", "Size of the block cache."), prometheus.GaugeValue,
		func(m store.Metrics) float64 { return float64(m.CacheBytes) },
	},
	{
		desc("store_cache_hits_total", "Blocks read from the block cache, which direct reads bypass."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.CacheHits) },
	},
	{
		desc("store_cache_misses_total", "Blocks read from disk, except by direct reads."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.CacheMisses) },
	},
	{
		desc("store_filter_hits_total", "Table reads avoided by a Bloom filter, except in direct reads."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.FilterHits) },
	},
	{
		desc("store_filter_misses_total", "Table reads that a Bloom filter did not avoid, except in direct reads."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.FilterMisses) },
	},
	{
		desc("store_direct_reads_total", "Reads of uncached keys that used the SSTable indexes in memory."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.DirectReads) },
	},
	{
		desc("store_engine_reads_total", "Reads of uncached keys that needed the storage engine's slower search."), prometheus.CounterValue,
		func(m store.Metrics) float64 { return float64(m.EngineReads) },
	},
}

// Describe implements prometheus.Collector.
func (c *pebbleCollector) Describe(out chan<- *prometheus.Desc) {
	out <- descSync
	for _, f := range pebbleFigures {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (c *pebbleCollector) Collect(out chan<- prometheus.Metric) {
	m := c.metrics()
	out <- prometheus.MustNewConstHistogram(descSync, m.WALSyncs.Count, m.WALSyncs.Sum, m.WALSyncs.Buckets)
	for _, f := range pebbleFigures {
		out <- prometheus.MustNewConstMetric(f.desc, f.kind, f.value(m))
	}
}
