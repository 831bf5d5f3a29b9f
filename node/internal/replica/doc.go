// Package replica is the Paxos acceptor. It holds the server's promises, and checks an owner's ballot before that owner
// reads or writes the store.
//
// It does not know which node should own a key range. Start with Replica.Grant, which promises a ballot, and
// Replica.Accepts, which rejects a deposed owner.
package replica
