// Package host assembles a complete Chord server around the protocol in package node, and runs it. Flags and signals
// belong to cmd/chordd.
//
// A server is built in this order, and each component gets what it needs when it is created:
//
//  1. Package address chooses where the server listens, and whether it is a guest.
//  2. ports.go binds the addresses.
//  3. Package datadir opens the data directory and the store. It owns every file beside the store.
//  4. process.go creates the protocol core, the RPC server and the frontends.
//
// serve.go runs it: process.tasks lists every background task, and the type restart says why a server restarts within
// the program. stop.go shuts it down. Package returning handles forced elections, replays and offline work.
//
// The other files hold the settings and the components:
//
//   - config.go, options.go, settings.go: the settings, and those that all servers of a ring should share
//   - budget.go, memory.go, limits.go, load.go: the limits on memory, open files, sizes and connections
//   - access.go: the secrets of an encrypted ring
//   - member.go, duplicate.go, otherring.go: finding and joining the ring
//   - serverid.go, peersetting.go: choosing a server ID that keeps the ring even, and adopting --peer-to-peer
//   - standing.go, leave.go: whether the server is in its ring, and how it leaves
//   - gossip.go, links.go: failure detection, and routes around broken links
//   - clock.go: comparing the clock with those of other servers
//   - upgraded.go, dataformat.go: upgrades, and converting records for a downgrade
//   - localclient.go: operations from inside the program
//   - doors.go, password.go, sentinel.go: the Redis and memcached listeners
//   - eviction.go, pagesweep.go: bounded databases, and the cleanup of large collections
//   - recovery.go, fallback.go, backup.go: "chord recover", and backups
//   - admin.go, dashboard.go, ready.go, inventory.go, metrics.go: the endpoints for operators
//   - inprocess.go, lab.go: several servers in one program, which can be killed and added at run time
package host
