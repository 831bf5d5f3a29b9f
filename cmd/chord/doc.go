// Command chord is the command-line client for a Chord ring. It reads and writes keys, traces lookups, shows the ring,
// imports and exports data, runs benchmarks, and operates individual servers.
//
// The package is a thin layer over rpc.Client. main.go connects it to the operating system, app.go holds what a command
// may use, and root.go builds the command tree. Each command or group of related commands has a file. failure.go maps
// every error to its message, its hint, and the exit code that scripts rely on.
//
// The import and export formats are in cmd/chord/internal/format. Code shared with chordd and chordsim is in the
// top-level internal/cli. The resumable importer (importer.go), the load generator (load*.go) and the SVG renderer
// (ringsvg.go) depend on neither cobra nor the network.
package main
