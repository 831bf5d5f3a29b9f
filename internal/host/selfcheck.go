package host

import (
	"os"
	"path/filepath"

	"github.com/chordkv/chord/internal/observe/selfcheck"
	"github.com/chordkv/chord/node"
)

// newSelfCheck returns what checks the answers of the ring.
func (p *process) newSelfCheck() *selfcheck.Check {
	dir := filepath.Join(os.TempDir(), "chord-wrong", p.local.Identity.String()) // of a process that keeps nothing
	if p.data.dir != nil {
		dir = filepath.Join(p.cfg.Data, "wrong")
	}
	return selfcheck.New(selfcheck.Setup{
		Addr: p.local.Addr, Version: p.local.Version, Origin: p.local.Identity.Origin(), Config: p.local.Config, All: p.options.Lab != nil, Dir: dir,
		Unsynced: p.data.dir != nil && p.cfg.Sync != "always",
		Secret:   p.encryption.secretForNotes, Processes: p.gossiper.members, Process: func() *node.Process { return p.core }, Peers: p.member.peers,
	})
}

// secretForNotes returns what keys and values are hashed with in notes about answers.
func (e *encryption) secretForNotes() []byte {
	if e.keys != nil {
		return e.keys.Secrets()[0].ForNotes()
	}
	cluster, _ := e.local.Cluster()
	return cluster[:]
}
