// Package peers sends a server's RPCs to other servers: [Peers] implements node.Peers over the network. It keeps one
// link per address, which connects on first use and closes when idle. Ring maintenance RPCs are in ring.go, RPCs on
// records in data.go, and client operations in ops.go.
//
// Package internal/reach decides whether a server is called directly, through a bridge, or not at all. routes.go and
// bridge.go carry out those decisions.
//
// The package repeats a call only if a change of the route has ended it. Start reading at ask in ring.go.
package peers
