// Package owner is the Paxos proposer. It gets the server's virtual nodes elected as owners of key ranges, moves each
// range to the replica set that the ring prescribes, repairs replicas, and drops records that belong on other servers.
//
// It knows nothing about clients. Start with Owner and Node. Node.takeOver runs when a node gains a key range, and
// Node.maintainGroup runs when one of its replicas has failed.
package owner
