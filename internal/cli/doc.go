// Package cli holds what chord, chordd and chordsim share, so that they behave alike: exit codes, errors with hints in
// text or JSON (failure.go), suggestions for mistyped flags and commands (flags.go, nearest.go), flags set from the
// environment, help, tables, colors, progress bars, and build information.
//
// It knows nothing about rings. Anything specific to one command, such as its table of errors, stays in that command.
package cli
