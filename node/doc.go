// Package node is a process of a Chord ring: [Process]. It hosts some ring nodes, which share one address and one
// store, and needs from outside [Peers] (calls to other processes), [Runtime] (time, chance, concurrency), [Store]
// (records) and [Events] (facts for logs and metrics).
//
// The exported methods of a Process are of four kinds: what an embedding program calls (Create, Bootstrap, Join, Leave,
// Do, Lookup), what the network calls on behalf of other processes (the methods in members.go, and ServeAll), what
// gossip tells it (Hear...), and what shows the inside (Status). A [Joiner] finds the ring for a process: it joins what is
// there, takes up a ring that was stopped as a whole, or starts one together with others.
//
// This package has the life of a process and its front door. The work is done in the packages below node/internal:
// docs/design.md says what each does, and docs/put.md follows a put through them; the words that all of them use are
// in package kv. A [Promise] was called Deed in earlier versions, and a [Ballot] Title: methods and fields that
// programs use have these names still.
//
// The code obeys ten rules (docs/design.md), most of them checked by internal/lint; in short: no goroutine, channel,
// clock or randomness but through Runtime, no lock held while anything is called, and nothing that was read before a
// wait is trusted after it.
package node
