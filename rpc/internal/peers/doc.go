// Package peers sends a server's RPCs to other servers: [Peers] implements node.Peers over the network. It keeps one
// link per address, which connects on first use and closes when idle. Ring maintenance RPCs are in ring.go, and RPCs on
// records and client operations are in data.go.
//
// The package never retries. Start reading at ask in ring.go.
package peers
