package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chordkv/chord/node/store"
)

// Store returns the metrics of a store on disk.
func Store(metrics func() store.Metrics) prometheus.Collector { return storeCollector(metrics) }

type storeCollector func() store.Metrics

// Describe implements prometheus.Collector. No metric is ever absent, so it need not read the store.
func (storeCollector) Describe(out chan<- *prometheus.Desc) {
	prometheus.DescribeByCollect(Store(func() store.Metrics { return store.Metrics{} }), out)
}

// Collect implements prometheus.Collector.
func (c storeCollector) Collect(metrics chan<- prometheus.Metric) {
	m, out := c(), scrape(metrics)
	out <- prometheus.MustNewConstHistogram(desc("store_log_sync_seconds", "Duration of write-ahead log syncs."), m.WALSyncs.Count, m.WALSyncs.Sum, m.WALSyncs.Buckets)
	out.counter(desc("store_corrupt_reads_total", "Reads that found a record or block with a bad checksum."), float64(m.CorruptRecords))
	out.gauge(desc("store_lost_stretches", "Key ranges in which unreadable data has been removed and repair has not yet restored it."), float64(m.Lost))
	out.counter(desc("store_tree_errors_total", "Times that a disk scrub found stored records that did not match their hash in the Merkle tree, which repair uses to compare replicas."), float64(m.TreeErrors))
	out.gauge(desc("store_full", "1 if writes are rejected for lack of space."), oneIf(m.Full))
	out.gauge(desc("store_ballast_bytes", "Disk space reserved for recovering from a full disk; 0 once the reserve has been released."), float64(m.BallastBytes))
	out.counter(desc("store_slow_writes_total", "Writes that waited for the disk for longer than 5 seconds."), float64(m.SlowWrites))
	out.counter(desc("store_write_stalls_total", "Write stalls caused by flushes or compactions."), float64(m.WriteStalls))
	out.counter(desc("store_log_input_bytes_total", "Bytes submitted to the write-ahead log."), float64(m.WALBytesIn))
	out.counter(desc("store_log_written_bytes_total", "Bytes that the write-ahead log wrote to disk."), float64(m.WALBytesWritten))
	out.counter(desc("store_flushes_total", "Memtables flushed to SSTables."), float64(m.Flushes))
	out.counter(desc("store_compactions_total", "Compactions of tables."), float64(m.Compactions))
	out.counter(desc("store_compaction_failures_total", "Failed compactions, which are retried."), float64(m.CompactionFailures))
	out.counter(desc("store_compaction_seconds_total", "Time spent in compactions."), m.CompactionTime.Seconds())
	out.gauge(desc("store_compaction_debt_bytes", "Estimated bytes that still need to be compacted."), float64(m.CompactionDebt))
	out.gauge(desc("store_read_amplification", "Read amplification: the number of SSTables that a read of a missing key would search if there were no Bloom filters."), float64(m.ReadAmplification))
	out.gauge(desc("store_memtable_bytes", "Size of the memtables."), float64(m.MemTableBytes))
	out.gauge(desc("store_cache_bytes", "Size of the block cache."), float64(m.CacheBytes))
	out.counter(desc("store_cache_hits_total", "Blocks read from the block cache, which direct reads bypass."), float64(m.CacheHits))
	out.counter(desc("store_cache_misses_total", "Blocks read from disk, except by direct reads."), float64(m.CacheMisses))
	out.counter(desc("store_filter_hits_total", "Table reads avoided by a Bloom filter, except in direct reads."), float64(m.FilterHits))
	out.counter(desc("store_filter_misses_total", "Table reads that a Bloom filter did not avoid, except in direct reads."), float64(m.FilterMisses))
	out.counter(desc("store_direct_reads_total", "Reads of uncached keys that used the SSTable indexes in memory."), float64(m.DirectReads))
	out.counter(desc("store_engine_reads_total", "Reads of uncached keys that needed the storage engine's slower search."), float64(m.EngineReads))
}
