// Package rdb reads and writes the snapshot files of Redis and Valkey. It knows nothing about how Chord stores data.
//
// [Reader.Next] returns one key at a time, and [Reader.Value] passes the key's elements to a [Visitor] one by one, so a
// collection never has to fit in memory. The checksum is at the end of a file. A caller that must not act on corrupt
// data therefore reads the file twice.
//
// No length in a file is trusted: memory is allocated only for bytes that have been read, or that they decompress to.
// The limit of a [Reader] also bounds how much of that is held at once.
//
// A [Writer] writes one key at a time, after an [Encoder] has encoded the key's value. [OpenPayload] and
// [EncodePayload] handle the single values of RESTORE and DUMP.
package rdb
