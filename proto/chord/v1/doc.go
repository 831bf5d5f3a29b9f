// Package chordv1 contains the generated Go code for Chord's wire protocol, which the .proto files in this directory
// define. Most Go programs should use package chord or package rpc instead of these messages.
//
// After changing a .proto file, run `go -C tools run ./protogen`.
package chordv1
