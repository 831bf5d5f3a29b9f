// Package format reads the files that "chord import" accepts and writes the lines that "chord export" produces. It does
// not talk to a ring.
//
// To read, call [Open] and then [Reader.Each]. Open decompresses gzip and zstd, converts text to UTF-8, and detects the
// format from the first 64 KiB. Each yields one [Entry] at a time: a [Pair] to store, an error that affects only this
// entry, or a note about data that a ring cannot store. Ambiguous input is rejected with advice, because a wrong guess
// would silently store wrong data. A [File] is a fixed extent of a file, or of a Redis append-only directory.
//
// To write, call [Name.AppendLine] on [JSON] or [TSV]. Both round-trip any bytes, and Open never mistakes their output
// for another program's. [JSONPair] is the JSON form of a pair, which other commands embed in their output.
//
// format.go lists the formats in detection order, and each format has a file of its own. A file of Redis commands is a
// log, not a list of pairs: redis.go and redis_*.go replay it in memory and yield the keys that remain. An RDB
// snapshot is read at least twice, because [Reader.Survey] has to verify it first; see snapshot.go.
package format
