// Package datadir opens a server's data directory and its store, and owns the files beside the store. Each file has a
// name, methods of Dir that read and write it, and a rule for when it is missing or corrupt. A new file belongs here. If
// its damage must keep the server from starting, Settings.check reads it before anything is written.
//
//   - dir.go: checking, opening and closing, also for a server that keeps everything in memory
//   - ring.go: the ring that the directory belongs to, the addresses of its servers, and the settings adopted from it
//   - backup.go: a store that was restored, salvaged or lost
//   - marks.go: the marks that keep a server out of its ring
//   - format.go: the data format, and the state of an upgrade
//   - mirrored.go: the files that must not change unnoticed: past losses, and the state of a restore
package datadir
