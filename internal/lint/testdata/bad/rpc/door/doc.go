// Package door must take its prefixes from package keyspace.
package door

import "example.com/bad/internal/dataformat/keyspace"

const (
	copied   = "\x00chord.page\x00"           // want "a reserved key prefix is spelled in rpc/door; define it in internal/dataformat/keyspace"
	invented = keyspace.Reserved + "lock\x00" // want "a reserved key prefix is spelled in rpc/door; define it in internal/dataformat/keyspace"
	extended = keyspace.PagePrefix + "{"
	message  = `keys that begin with "\x00chord." are reserved`
)
