package main

import (
	"slices"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/rpc/access"
)

// identify finds out, once, as whom the command speaks to the ring, and by which servers if none were named. Without a
// context it speaks plaintext. What is spoken follows from the settings alone, never from what a server answers.
func (a *app) identify() error {
	if a.identified {
		return nil
	}
	who, err := a.chooseContext()
	if err != nil {
		return &cli.Failure{Exit: cli.ExitUsage, Code: "CONTEXT", Message: err.Error(), Err: err}
	}
	if who != nil && !a.globals.serverNamed && len(who.Servers) > 0 {
		a.globals.servers = slices.Clone(who.Servers)
	}
	a.identity, a.identified = who, true
	return nil
}

// chooseContext returns the credentials for the servers that the command will call, or nil for plaintext.
func (a *app) chooseContext() (*access.Context, error) {
	g := &a.globals
	target := connect.Target{Addrs: g.servers, Named: g.serverNamed, Context: g.context, Insecure: g.insecure}
	if g.admin != "" {
		target.Addrs, target.Named = []string{g.admin}, true
	}
	return target.Login(&a.Console, a.contexts)
}

// pass gets the command into an encrypted ring; nil for plaintext.
func (a *app) pass() *access.Pass {
	if a.identity == nil {
		return nil
	}
	return a.identity.Pass()
}
