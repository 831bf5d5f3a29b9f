// Package memcache implements the memcached protocols (classic text, meta and binary) on a Chord ring. A [Door] holds
// the state that connections share, and creates one session per connection.
//
// A session parses all complete commands that have arrived into requests, one per key: text.go parses classic and meta
// commands, and binary.go parses packets. run.go executes the requests as a batch. The replies are then written in the
// order of the commands.
package memcache
