// Package restoring keeps clients out of a ring while a snapshot is loaded into it.
//
// Each server saves a [State]. The client that restores (package snapshot/restore) advances it on every server that it
// finds. In addition, each unary RPC between two servers leaves both with the newer of their states. A server cannot
// join, win an election or become a replica without such RPCs, so it is closed before it has any restored record, and
// a server that has missed the end of the restore opens as soon as it reaches a peer.
//
// docs/decisions/0053-restoring-a-snapshot.md gives the reasons.
package restoring
