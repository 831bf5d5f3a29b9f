package main

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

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

// chooseContext returns the context that is named; else one that knows an address that is to be called; else, beyond
// this machine, the one in use. nil stands for plaintext.
func (a *app) chooseContext() (*access.Context, error) {
	g := &a.globals
	switch token, ok := a.LookupEnv(access.TokenVariable); {
	case g.insecure:
		return nil, nil
	case g.context != "":
		return a.contexts.Find(g.context)
	case ok && token != "":
		return access.OfToken(token)
	}
	used, err := a.contexts.InUse()
	if named := g.serverNamed || g.admin != ""; named && errors.Is(err, access.ErrContextGone) {
		err = nil
	} else if hidden := a.contexts.Hidden(); hidden != nil && !named && !a.JSON() {
		a.Note("Warning: cannot read your saved logins: %v. Connecting to %s.", hidden, shortList(g.servers))
	}
	if err != nil || used != nil && !g.serverNamed && g.admin == "" {
		return used, err
	}
	addrs := g.servers
	if g.admin != "" {
		addrs = []string{g.admin}
	}
	knows, err := a.contexts.Knowing(addrs)
	if err != nil || knows != nil {
		return knows, err
	}
	remote := slices.DeleteFunc(slices.Clone(addrs), isLoopback)
	if len(remote) == 0 {
		return nil, nil
	}
	if used != nil {
		return used, nil
	}
	all, err := a.contexts.List()
	if err != nil || len(all) > 0 {
		return nil, fmt.Errorf("you have no saved login for %s, and no default login: select a saved login with --context, run \"chord login\", or add --insecure if the ring is not encrypted", shortList(remote))
	}
	if !a.JSON() {
		a.Note("Warning: the connection to %s is not encrypted, so it can be read or tampered with. Add --insecure to silence this warning.", shortList(remote))
	}
	return nil, nil
}

// isLoopback reports whether an address is one of this machine only.
func isLoopback(addr string) bool {
	host, _, err := net.SplitHostPort(addr)
	ip := net.ParseIP(host)
	return err == nil && (ip != nil && ip.IsLoopback() || strings.EqualFold(host, "localhost"))
}

// pass gets the command into an encrypted ring; nil for plaintext.
func (a *app) pass() *access.Pass {
	if a.identity == nil {
		return nil
	}
	return a.identity.Pass()
}
