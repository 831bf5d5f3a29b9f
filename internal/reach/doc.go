// Package reach decides how a server calls each of its peers: directly, through another server, or not at all.
//
// The ring protocol assumes that a server is either reachable by all others or visibly dead. Real networks fail partly,
// so this package makes every network fault look like a crash, or like no fault. It applies three rules:
//
//   - Prompt (silence.go). A peer that stays silent while calls wait is declared down. Calls to it then fail at once,
//     until it answers a probe (probe.go).
//   - Transitive (silence.go). If only another server reaches the peer, that server becomes a bridge, and carries all
//     connections to the peer. The connections to a bridge may cross another bridge (bridges.go).
//   - Symmetric (admit.go). A server refuses a peer that it cannot call back. A server that can only call, or only
//     answer, is therefore isolated in both directions, and cannot keep or take keys that it cannot serve.
//
// Safety does not depend on these rules: a wrong verdict costs an election. There are no heartbeats. While no call
// waits and every peer is called directly, the package sends nothing.
//
// A [Table] is a passive state machine. It has no goroutine, clock or randomness of its own, and acts only through a
// [Network]. Package rpc/internal/peers implements Network with TCP connections, and the simulator with virtual time.
package reach
