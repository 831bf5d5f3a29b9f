package contract

import (
	"context"

	"github.com/chordkv/chord/node/kv"
)

// RelayHooks is what the RPC layer needs from its host to serve and call guests, which are peers that accept no
// connections. Only Admit may block.
type RelayHooks struct {
	// DirectAddr is the address at which this server would accept connections. It differs from the advertised address
	// only for a guest.
	DirectAddr string
	// Known returns the addresses of other servers. The caller does not modify the result.
	Known func() []string
	// Admit returns why this server does not relay for a guest, or nil if it does.
	Admit func(ctx context.Context, guest string) error
	// Exiting reports that the server at addr is about to stop. left says whether it has handed off its data.
	Exiting func(id kv.Identity, addr string, left bool)
}

// GuestStatus says how a guest can be reached.
type GuestStatus struct {
	Relays      []string // sorted
	Err         error    // why there is no relay; nil if there is one, or no attempt has failed yet
	DuplicateAt string   // a relay at which another running server has the guest's identity
}
