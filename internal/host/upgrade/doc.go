// Package upgrade finds out whether a rolling upgrade is complete, that is, whether every server of the ring sets
// node.Hello.Programs. Servers that do not are called old.
//
// A server learns that the upgrade is complete in one of three ways: from its own previous run, from a peer's
// handshake, or from a survey of the whole ring. None of these counts while the server knows of an old server. In a
// large ring only one server surveys, so the cost stays linear. Once the upgrade is complete, a server sends a
// handshake only after a hint that the server at some address may have changed.
//
// The same handshakes move the ring through the stages of package dataformat; see format.go. There, a server is ready
// for a data format if its node.Hello.DataFormat is at least that format.
package upgrade
