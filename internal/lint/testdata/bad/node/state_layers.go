package node

import "example.com/bad/node/internal/overlay"

func (p *Process) changes(o *overlay.Overlay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o.Change() // want "a call of Peers.Neighbors (through Change) in state_layers.go is banned in node; use a call from outside the state file, where no lock is held (rule 5)"
}
