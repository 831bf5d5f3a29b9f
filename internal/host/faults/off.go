//go:build !faults

package faults

import (
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// Runtime returns the runtime itself.
func Runtime(live *node.Live) node.Steadier { return live }

// Peers returns the peers themselves.
func Peers(p contract.Peers) contract.Peers { return p }

// Store returns the store itself.
func Store(s contract.Store) contract.Store { return s }

// Disk returns the file system for a store; nil is the real one.
func Disk() vfs.FS { return nil }
