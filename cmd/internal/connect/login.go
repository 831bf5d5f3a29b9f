package connect

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// Target is the ring that a command line refers to.
type Target struct {
	Addrs    []string // the servers to call
	Named    bool     // Addrs were given by the user, and are not the default
	Context  string   // value of --context
	Insecure bool     // value of --insecure
}

// Login returns the credentials for the target, or nil for plaintext. It prefers the named context, then the token in
// the environment, then a context that lists one of the addresses, and then, for other machines, the default context.
// The choice never depends on what a server responds. Warnings go to the console.
func (t Target) Login(console *cli.Console, contexts access.Contexts) (*access.Context, error) {
	switch token, ok := console.LookupEnv(access.TokenVariable); {
	case t.Insecure:
		return nil, nil
	case t.Context != "":
		return contexts.Find(t.Context)
	case ok && token != "":
		return access.OfToken(token)
	}
	used, err := contexts.InUse()
	if t.Named && errors.Is(err, access.ErrContextGone) {
		err = nil
	} else if hidden := contexts.Hidden(); hidden != nil && !t.Named && !console.JSON() {
		console.Note("Warning: cannot read your saved logins: %v. Connecting to %s.", hidden, ShortList(t.Addrs))
	}
	if err != nil || used != nil && !t.Named {
		return used, err
	}
	knows, err := contexts.Knowing(t.Addrs)
	if err != nil || knows != nil {
		return knows, err
	}
	remote := slices.DeleteFunc(slices.Clone(t.Addrs), IsLoopback)
	if len(remote) == 0 {
		return nil, nil
	}
	if used != nil {
		return used, nil
	}
	all, err := contexts.List()
	if err != nil || len(all) > 0 {
		return nil, fmt.Errorf("you have no saved login for %s, and no default login: select a saved login with --context, run \"chord login\", or add --insecure if the ring is not encrypted", ShortList(remote))
	}
	if !console.JSON() {
		console.Note("Warning: the connection to %s is not encrypted, so it can be read or tampered with. Add --insecure to silence this warning.", ShortList(remote))
	}
	return nil, nil
}
