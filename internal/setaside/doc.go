// Package setaside keeps the records that a server held when a forced election continued without it, and on a peer
// replays them. See docs/decisions/0059-replaying-returned-disks.md.
//
// An [Archive] has five stores:
//
//   - Unmerged has what a server without --peer-to-peer, or an earlier release, has set aside. It is never replayed.
//   - Pending has the copies of key ranges that a peer has yet to replay.
//   - Conflicts has the values that have lost against a newer write, from either side.
//   - Offline has the writes that a peer has accepted without a quorum, and the newer records of the peers that it has
//     reached meanwhile. [Offline] writes and replays them.
//   - Replaced has the old versions of chunked values, while the peer's replica lacks blocks of the new ones.
//
// A value leaves Pending or Offline only after a quorum has its write or a known successor, or after Conflicts has it.
// A value in the ring is replaced only after the same test. Every step can be repeated, so a crash loses nothing. Only an
// operator removes records from Unmerged and Conflicts.
//
// The simulator runs this package, so it takes its time and randomness from a node.Runtime, and holds no lock during
// an RPC.
package setaside
