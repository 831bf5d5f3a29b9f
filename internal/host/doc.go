// Package host assembles a complete Chord server around the protocol in package node. Begin in process.go, which lists
// a server's components and starts them in order. serve.go runs and stops them, and env.go holds the state they share.
//
//   - data.go: the store and the data directory
//   - budget.go: the limits on memory and open files
//   - access.go: the secrets of an encrypted ring
//   - source.go, member.go, joinenv.go: resolving --join, and joining the ring
//   - serverid.go, relay.go: choosing a server ID that keeps the ring even
//   - peersetting.go: adopting --peer-to-peer and its settings from the ring
//   - roaming.go, machine.go: following the machine to a new address
//   - disconnected.go, offlinewatch.go: starting without a network, and serving clients outside the ring
//   - dialable.go: finding out that other servers cannot connect to this one
//   - leave.go, left.go: leaving the ring, and staying out after a restart
//   - gossip.go: failure detection
//   - clock.go: comparing the clock with those of other servers
//   - upgraded.go: finding out whether all servers run a current release
//   - dataformat.go: saving the ring's data format, and converting records for a downgrade
//   - limits.go: the size limits, which depend on that format and on the memory
//   - localclient.go: operations from inside the program
//   - doors.go: the Redis and memcached listeners
//   - admin.go, adminhttp.go, dashboard.go: the endpoints for operators
//   - inprocess.go, lab.go: several servers in one program, which can be killed and added at run time
//
// Flags and signals belong to cmd/chordd.
package host
