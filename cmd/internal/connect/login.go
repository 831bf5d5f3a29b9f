package connect

import (
	"errors"
	"fmt"
	"io/fs"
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
	Config   string   // chordd's configuration file on this machine, unless ConfigVariable names another; may be empty
}

// Choice says how a command connects to its target.
type Choice struct {
	Addrs []string
	Login *access.Context // nil for plaintext

	Gateways []string // the servers through which Addrs are reached, if those are all guests

	// Hints for a command that fails. They are empty unless the choice depended on the installed configuration.
	IfUnreachable string
	IfRefused     string // the server demands credentials
}

// Choose returns the servers and the credentials for the target. It prefers the named context, then the token in the
// environment, then a saved context, then the server that is installed on this machine, then a server at the default
// address, and last the server in the working directory. What a server responds never overrides the user's credentials.
// Warnings go to the console. An error is a [cli.Failure].
func (t Target) Choose(console *cli.Console, contexts access.Contexts) (Choice, error) {
	if t.Insecure {
		return Choice{Addrs: t.Addrs}, nil
	}
	if OnlyGuests(t.Addrs) {
		return t.chooseForGuests(console, contexts)
	}
	if file, _ := console.LookupEnv(ConfigVariable); file != "" {
		t.Config = file
	}
	login, err := t.ownLogin(console, contexts)
	if err == nil && login == nil && t.Named {
		login, err = t.fallbackLogin(console, contexts)
	}
	switch {
	case err != nil:
		return Choice{}, &cli.Failure{Exit: cli.ExitUsage, Code: "CONTEXT", Message: err.Error(), Err: err}
	case t.Named:
		return Choice{Addrs: t.Addrs, Login: login}, nil
	case login != nil && len(login.Servers) > 0:
		return Choice{Addrs: slices.Clone(login.Servers), Login: login}, nil
	}
	return t.chooseInstalled(console, login), nil
}

// ownLogin returns the credentials that the user has given or saved for the target, or nil if there are none.
func (t Target) ownLogin(console *cli.Console, contexts access.Contexts) (*access.Context, error) {
	if t.Context != "" {
		return contexts.Find(t.Context)
	}
	if token, _ := console.LookupEnv(access.TokenVariable); token != "" {
		return access.OfToken(token)
	}
	used, err := contexts.InUse()
	if t.Named && errors.Is(err, access.ErrContextGone) {
		err = nil
	} else if hidden := contexts.Hidden(); hidden != nil && !t.Named && !console.JSON() {
		console.Note("Warning: cannot read your saved logins: %v. Connecting to the server on this machine.", hidden)
	}
	if err != nil || used != nil && !t.Named {
		return used, err
	}
	return contexts.Knowing(t.Addrs)
}

// chooseInstalled chooses the server on this machine. Unless the user has credentials, it also reads the ring's secret.
// An unreadable file only produces hints, because a ring that is not encrypted must stay usable without root.
func (t Target) chooseInstalled(console *cli.Console, login *access.Context) Choice {
	choice := Choice{Addrs: t.Addrs, Login: login}
	server, err := ReadInstalled(t.Config)
	if err != nil {
		choice.IfUnreachable = hintUnread("configuration of this machine's server", err)
		choice.IfRefused = choice.IfUnreachable
	}
	if server == nil && err == nil && login == nil {
		return t.chooseBeside(console)
	}
	if server == nil {
		return choice
	}
	choice.IfUnreachable = fmt.Sprintf(`%s configures this server. Check it with "systemctl status chordd", or choose another server with --server.`, server.File)
	if login == nil {
		if choice.Login, err = server.login(); err != nil {
			choice.IfRefused = hintUnread("ring secret", err)
		}
	}
	choice.Addrs = []string{preferLoopback(server.addr(), server.Data, choice.Login)}
	return choice
}

// hintUnread explains why a file of the installed server could not be used.
func hintUnread(what string, err error) string {
	hint := fmt.Sprintf("Cannot read the %s: %v.", what, err)
	if errors.Is(err, fs.ErrPermission) {
		hint += " Run this command with sudo."
	}
	return hint
}

// fallbackLogin returns the credentials for named servers that no saved context lists, or nil for plaintext.
func (t Target) fallbackLogin(console *cli.Console, contexts access.Contexts) (*access.Context, error) {
	remote := slices.DeleteFunc(slices.Clone(t.Addrs), IsLoopback)
	if used, err := contexts.InUse(); err == nil && used != nil && len(remote) > 0 {
		return used, nil
	}
	// Errors are ignored here, because a command that names its servers must work without the installed files.
	if server, _ := ReadInstalled(t.Config); server != nil && server.lists(t.Addrs) {
		if login, _ := server.login(); login != nil {
			return login, nil
		}
	}
	if len(remote) == 0 {
		return nil, nil
	}
	if login := t.loginBeside(console); login != nil {
		return login, nil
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
