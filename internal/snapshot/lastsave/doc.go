// Package lastsave keeps the time of a ring's last complete snapshot, for monitoring.
//
// Only the client knows whether a snapshot has reached its file, so the client records it. The record is a replicated
// key, which survives the replacement of any server.
package lastsave
