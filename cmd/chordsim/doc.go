// Command chordsim runs chordd's protocol code in virtual time. It runs scenarios, parameter sweeps and experiments
// from the literature, and searches for seeds and event orders that violate a guarantee.
//
// The command is a thin layer over packages sim and sim/experiment. root.go builds the command tree, and each
// subcommand has its own file. results.go manages result directories, text.go prints tables, progress.go shows
// progress, and failure.go maps errors to exit codes and hints. Code shared with the other commands is in internal/cli.
// This is the only package that imports both the simulator and rpc, whose message conversions it uses for --wire.
package main
