package contract

import "github.com/chordkv/chord/internal/dataformat"

// Upgrade tells the layers of a server what all servers of its ring support. The methods listed here never block.
type Upgrade interface {
	dataformat.SizeSwitch
	// Complete reports whether every server can run Redis commands on the keys that it owns.
	Complete() bool
	// OldAddrs returns the servers that are known to be too old for that.
	OldAddrs() []string
	// Outdated reports whether the server at addr is one of those.
	Outdated(addr string) bool
}
