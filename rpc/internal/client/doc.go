// Package client implements the Go client. A [Client] connects to any server, learns from the responses which server
// owns which key range, and then sends operations directly to the owners. It caches no keys or values.
//
// # Invariants
//
//   - A write that may have been applied is sent again only if it has a request ID, by which the owner recognizes the
//     retry. Otherwise an increment could be applied twice.
//   - Once an attempt has an unknown outcome, a later failure cannot turn the outcome into NotApplied. The earlier
//     attempt may still take effect.
//   - The cache of owners is only a hint. A server that is not the owner rejects a direct operation, so a stale entry
//     costs a retry but cannot cause a wrong result.
//   - Every call names the client's ring, so a server of another ring rejects it. Only followReplacement changes the ring.
//   - Scans and prefix watches learn of keys from enough replicas to see every write that a quorum has acknowledged.
//     They then read each value with an ordinary get, because one replica's version may not be committed. Only the
//     votes of a read quorum in those lists can replace the quorum of that get.
//
// # Files
//
// Start reading at Client.Do in client.go, and then at attempts.run in do.go.
//
//   - do.go is the retry loop. retry.go classifies failures, and has the backoff and the retry budget. error.go defines
//     OpError, and ringclock.go supplies the deadlines of writes.
//   - calls.go makes single RPCs. servers.go tracks the known servers and their health, and owners.go caches the owners
//     of key ranges, which nearreads.go looks up for a client that only reads, and manyowners.go for a large DoAll.
//     here.go connects to a server in the same program, and shortcalls.go spares a short program its second connection.
//   - refresh.go keeps the known servers up to date, and replacement.go follows a ring that has been replaced. hedge.go
//     finds a server that responds, and names.go deals with slow or stale DNS.
//   - many.go executes many operations at once, and largevalue.go labels the operations on parts of a large value.
//   - lookup.go is Chord's iterative lookup. ring.go lists the virtual nodes, features.go asks all servers about a
//     feature, and count.go counts records.
//   - scan.go drives a scan, and scanlist.go lists keys on a quorum and merges the lists. scanread.go reads the keys.
//   - watch.go watches a key, and prefix.go, prefixmembers.go and prefixmemory.go watch a prefix. watchconns.go holds
//     their connections, and probe.go detects a server that hangs.
//   - redis.go opens Redis connections. config.go has the settings, and random.go the random source.
package client
