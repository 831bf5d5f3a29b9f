package sim

import (
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/node"
)

// Peers returns how the processes of a host call others.
func (h *Host) Peers() node.Peers { return hostPeers{h} }

// Runtime returns the time, chance and tasks of the processes of a host.
func (h *Host) Runtime() node.Runtime { return hostRuntime{h} }

// IgnoredSettings are the fields of node.Config that have no effect.
var IgnoredSettings = ignoredSettings

// Callbacks returns the callback form of the host's RPCs.
func (h *Host) Callbacks() contract.Callbacks { return hostPeers{h} }

// CallbackCounts returns how often the servers have taken each path of the callback form.
func (w *World) CallbackCounts() callbackCounts { return w.callbacks }
