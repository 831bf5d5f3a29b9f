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
// serve.go runs and stops it: process.tasks lists every background task, and the type restart says why a server
// restarts within the program. Package returning handles forced elections, replays and offline work.
//
// The other files hold the settings and the components:
//
//   - config.go: the settings, and the options of the hosting program
//   - budget.go: the limits on memory, open files, sizes and connections
//   - access.go: the secrets of an encrypted ring
//   - member.go, leave.go: finding and joining the ring, and leaving it
//   - serverid.go: choosing a server ID that keeps the ring even, and adopting --peer-to-peer
//   - gossip.go, clock.go: failure detection, routes around broken links, and comparing clocks
//   - upgraded.go: upgrades, and converting records for a downgrade
//   - localclient.go, doors.go: operations from inside the program, and the Redis and memcached listeners
//   - eviction.go, pagesweep.go: bounded databases (see package evict), and the cleanup of large collections
//   - recovery.go: "chord recover", and backups
//   - admin.go, status.go: the endpoints for operators, and what they report
//   - lab.go: several servers in one program, which can be killed and added at run time
package host
