// Package rdbexport copies keys from a ring into a snapshot that Redis and Valkey load.
//
// A large value is read in portions and encoded into a temporary file. It is added to the snapshot only when it is
// complete, so a value that turns out to be corrupt or replaced leaves no trace.
package rdbexport
