// Package restore loads a snapshot into a new ring of any size. It is the client of RestoreService. Start with [Run].
// Package restoring describes how the servers keep other clients out in the meantime.
package restore
