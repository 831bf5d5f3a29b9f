// Package scriptsearch makes the script caches of a ring's servers act as one, so that a connection pool can load a
// script through one server and run it through another.
//
// A server that lacks a script asks the others before it replies NOSCRIPT. Sending each new script to all servers
// would not be enough, because servers join, restart and evict scripts. Storing scripts as keys would need a garbage
// collector, and would make SCRIPT LOAD fail without a quorum or on a full disk.
//
// No server needs a list of all members. Each response names the responder's neighbors on the ring, and the caller
// asks those next. A script that no server has therefore costs one RPC to each server, and a cached one costs none.
package scriptsearch
