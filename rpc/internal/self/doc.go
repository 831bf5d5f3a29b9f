// Package self holds what a server tells others about itself. [Local], in local.go, contains its identity and
// addresses, and hello.go converts them to Hello messages. [Mark], in cluster.go, attaches the cluster ID to every RPC,
// so that two clusters can never merge by accident. format.go keeps out servers that cannot read the ring's data
// format. [Links], in links.go, connects the server's incoming side to its outgoing side. Start reading at Local.
package self
