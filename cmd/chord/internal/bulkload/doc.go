// Package bulkload turns the writes of an import into a snapshot, which a ring loads much faster than single writes.
//
// A [Stage] stands in for an empty ring. It collects writes in a temporary file, and then sorts them into ring order.
//
// An interrupted restore can be finished only with the same snapshot, and no file of the first attempt need survive. The
// snapshot is therefore a function of the writes and of one point in time. That time is the version of all records, the
// start of relative TTLs, and the seed for the IDs of pages. The snapshot's ID, which the ring keeps during a restore,
// consists of the time and a checksum of the records. A second attempt takes its time from there, and gets the same ID
// only if it has produced the same records.
package bulkload
