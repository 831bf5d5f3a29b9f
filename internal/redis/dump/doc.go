// Package dump converts between Chord's values and Redis's serialization of them, which package rdb reads and writes.
//
// [Decode] and [Encode] handle a whole value in memory, for RESTORE and DUMP. The other functions convert parts of a
// value, so that the import and export of snapshots can use them for values of any size.
package dump
