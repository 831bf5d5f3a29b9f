package main

import (
	"slices"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/rpc/access"
)

// identify chooses, once, the command's credentials, and its servers if the user has named none.
func (a *app) identify() error {
	if a.identified {
		return nil
	}
	g := &a.globals
	target := connect.Target{Addrs: g.servers, Named: g.serverNamed, Context: g.context, Insecure: g.insecure, Config: a.serverConfig}
	if g.admin != "" {
		target.Addrs, target.Named = []string{g.admin}, true
	}
	choice, err := target.Choose(&a.Console, a.contexts)
	if err != nil {
		return err
	}
	switch {
	case g.admin == "":
		g.servers = choice.Addrs
	case !g.serverNamed && choice.Login != nil && len(choice.Login.Servers) > 0:
		g.servers = slices.Clone(choice.Login.Servers) // for commands that do not use the admin port
	}
	a.identity, a.choice, a.identified = choice.Login, choice, true
	return nil
}

// pass gets the command into an encrypted ring; nil for plaintext.
func (a *app) pass() *access.Pass {
	if a.identity == nil {
		return nil
	}
	return a.identity.Pass()
}
