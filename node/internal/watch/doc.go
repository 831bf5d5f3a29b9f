// Package watch tracks the key and prefix watches that clients have open on this server, and wakes them when a record
// is stored.
//
// It knows nothing about ownership. Start with Watches.
package watch
