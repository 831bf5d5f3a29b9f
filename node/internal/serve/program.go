package serve

import "github.com/chordkv/chord/node/kv"

// runner holds the arguments of SetRunner.
type runner struct {
	run      kv.Runner
	outdated func(addr string) bool
}

// SetRunner is Process.SetRunner.
func (s *Server) SetRunner(run kv.Runner, outdated func(addr string) bool) {
	s.runner.Store(&runner{run, outdated})
}
