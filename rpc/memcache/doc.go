// Package memcache implements the memcached protocols (classic text, meta and binary) on a Chord ring. A [Door] holds
// the state that connections share, and creates one session per connection.
//
// A session parses every complete command in its input, and creates one request for each key. The parser for classic
// and meta commands is in text.go, and the parser for binary packets is in binary.go. The code in run.go executes the
// requests as a batch. The replies are then written in the order of the commands. A request that must read an item
// before it writes is an edit, which edits.go executes.
package memcache
