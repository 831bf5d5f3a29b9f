// Package address decides where a server listens, which address it advertises, and how other servers reach it.
//
// Choose runs before each start, and returns a Placement. A Watcher runs with the server, and ends with a Change when the
// server must restart in another place. A new way to choose an address belongs in these two.
//
//   - seeds.go: parsing addresses, and resolving --join
//   - placement.go: this machine's addresses, and the choice before a start
//   - watcher.go: following the machine to a new address
//   - guest.go: finding out whether others can connect to this server, and whether a peer must be a guest
//   - relaying.go: a server's part in a ring with guests
package address
