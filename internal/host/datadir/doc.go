// Package datadir opens a server's data directory and its store, and owns the files beside the store. Each file has a
// name, methods of Dir that read and write it, and a rule for when it is missing or corrupt. A new file belongs here. If
// its damage must keep the server from starting, Settings.check reads it before anything is written.
//
//   - dir.go: opening and closing, also for a server that keeps everything in memory
//   - check.go: the checks before the first write
//   - ring.go: the ring that the directory belongs to, and the addresses of its servers
//   - backup.go: a store that was restored, salvaged or lost
//   - marks.go: the marks that keep a server out of its ring
//   - format.go: the data format, and the state of an upgrade
//   - adopted.go: the settings that a peer has adopted from its ring
//   - mirrored.go: the files that must not change unnoticed: past losses, and the state of a restore
//   - deleted.go: files that another program has deleted
package datadir
