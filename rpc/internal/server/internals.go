package server

import (
	"github.com/chordkv/chord/internal/connlimit"
	"github.com/chordkv/chord/internal/contract"
)

// Internal is for Chord's own packages. Other modules cannot call it.
func (s *Server) Internal(contract.InModule) internals { return internals{s} }

type internals struct{ s *Server }

// ShareBudget makes the connections count toward b. Call it before the first connection.
func (i internals) ShareBudget(b *connlimit.Budget) { i.s.gate.Share(b) }
