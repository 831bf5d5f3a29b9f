package server

import chordv1 "github.com/chordkv/chord/proto/chord/v1"

// RegisterScripts enables ScriptService. Call it before Serve. It is not a method, because the methods of Server are
// public.
func RegisterScripts(s *Server, service chordv1.ScriptServiceServer) {
	chordv1.RegisterScriptServiceServer(s.grpc, service)
}
