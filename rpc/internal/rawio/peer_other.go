//go:build !linux

package rawio

import "syscall"

// PeerOf returns the zero Peer, because it is implemented only for Linux. Elsewhere, a broken connection shows when a
// write fails.
func PeerOf(syscall.RawConn) Peer { return Peer{} }

// InputOf reports false, because it is implemented only for Linux.
func InputOf(syscall.RawConn) (in Input, known bool) { return Input{}, false }
