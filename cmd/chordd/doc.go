// Command chordd runs a Chord server, which hosts virtual nodes on the ring, stores its share of the keys, and serves
// clients.
//
// The server itself is in internal/host. This package builds a Config from flags, the environment and a file
// (config.go, flags.go, settings.go, file.go), starts the server (serve.go), and stops it on a signal (stop.go). dev.go
// runs a whole ring in one process. The subcommands are in show.go, inspect.go, restore.go, salvage.go, downgrade.go,
// token.go, replacesecret.go and kubernetes.go.
package main
