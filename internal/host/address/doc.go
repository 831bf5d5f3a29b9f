// Package address decides where a server listens, which address it advertises, and how other servers reach it.
//
// Choose runs before each start, and returns a Placement. A Watcher runs with the server, and ends with a Change when the
// server must restart in another place. A new way to choose an address belongs in these two.
//
//   - parse.go: HOST:PORT
//   - seeds.go: resolving --join
//   - machine.go: the addresses and routes of this machine
//   - placement.go: the choice before a start, also without a network
//   - watcher.go: following the machine to a new address
//   - dialable.go: finding out that other servers cannot connect to this one
//   - guest.go: deciding whether a peer is a guest, which others reach through relays
//   - relaying.go, gate.go, exit.go: a server's part in a ring with guests
package address
