package connect

import (
	"slices"

	"github.com/chordkv/chord/internal/base/network"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// OnlyGuests reports whether all addresses are those of peers that can be reached only through another server.
func OnlyGuests(addrs []string) bool {
	return len(addrs) > 0 && !slices.ContainsFunc(addrs, func(addr string) bool { return !network.IsGuest(addr) })
}

// chooseForGuests handles a command that names only guests, as those that doctor prints can. It enters the ring where it
// would without that name, and with the same credentials.
func (t Target) chooseForGuests(console *cli.Console, contexts access.Contexts) (Choice, error) {
	usual := t
	usual.Addrs, usual.Named = []string{"127.0.0.1:" + DefaultPort}, false
	choice, err := usual.Choose(console, contexts)
	return Choice{Addrs: t.Addrs, Login: choice.Login, Gateways: choice.Addrs, IfRefused: choice.IfRefused}, err
}
