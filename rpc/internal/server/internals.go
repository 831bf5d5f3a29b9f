package server

import (
	"github.com/chordkv/chord/internal/base/connlimit"
	"github.com/chordkv/chord/internal/contract"
	"github.com/chordkv/chord/internal/contract/restoring"
	"github.com/chordkv/chord/internal/load"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc/internal/self"
)

// Internal is for Chord's own packages. It is not part of the released API, and neither is its result.
func (s *Server) Internal(contract.InModule) internals { return internals{s} }

type internals struct{ s *Server }

// ShareBudget makes the connections count toward b. Call it before the first connection.
func (i internals) ShareBudget(b *connlimit.Budget) { i.s.gate.Share(b) }

// Admission returns the admission of clients, which the server's other ports should share.
func (i internals) Admission() *load.Admission { return i.s.admission }

// EnableScripts enables ScriptService. Call it before Serve.
func (i internals) EnableScripts() { chordv1.RegisterScriptServiceServer(i.s.grpc, &i.s.scripts) }

// SetScripts gives ScriptService the server's script cache.
func (i internals) SetScripts(cache chordv1.ScriptServiceServer) { i.s.scripts.cache.Store(&cache) }

// Fence returns the state of the ring's restore, or nil if the server cannot restore a snapshot.
func (i internals) Fence() *restoring.Fence { return self.FenceOf(i.s.local) }

// EnableLosses enables LossService. Call it before Serve.
func (i internals) EnableLosses(service chordv1.LossServiceServer) {
	chordv1.RegisterLossServiceServer(i.s.grpc, service)
}

// OnOtherRing makes the Server call f for each RPC that it refuses because the calling server belongs to another ring.
// Call it before Serve.
func (i internals) OnOtherRing(f func(addr string)) { i.s.otherRing = f }
