// Package keyspace may spell prefixes, but may import only the standard library.
package keyspace

import _ "github.com/rs/zerolog" // want "github.com/rs/zerolog is banned in internal/dataformat/keyspace; use the standard library (rule 4)"

const (
	Reserved   = "\x00chord."
	PagePrefix = Reserved + "page\x00"
)
