// Package returning handles the records that a server has and its ring may lack. The ring may have continued without the
// server after a forced election, or the server may have worked offline. Any server sets such records aside and reports
// the loss. A peer also replays them. Package setaside has the algorithms; this package runs them in a server.
//
//   - replica.go: forced elections, and setting records aside
//   - losses.go: the server's ledger of possible losses
//   - replay.go: replays, their confirmation, and deleting what they have replaced
//   - conflicts.go: copying the values that have lost to the ring
//   - offline.go: serving clients without a quorum
package returning
