package sharedscripts

// Server holds the parts of a server that take part. This package is below theirs, and cannot name their types.
type Server struct {
	Addr    string // at which other servers reach it
	Door    any    // *resp.Door
	Process any    // *node.Process
	RPC     any    // *rpc.Server
	Peers   any    // *rpc.Peers
}

// Connect makes a server offer its scripts to the other servers, and look for missing ones there. Call it before the
// server accepts connections. Package resp sets the variable when it is initialized.
var Connect func(Server)
