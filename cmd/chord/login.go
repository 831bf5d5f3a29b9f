package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/input/plaintext"
	chordv1 "github.com/chordkv/chord/proto/chord/v1"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/access"
)

func newLogin(a *app) *cobra.Command {
	return &cobra.Command{
		Use:   "login ADDR",
		Short: "Log in to an encrypted ring",
		Long: `Log in to an encrypted ring through the server at ADDR. You need a token: create one by running
"chordd token --for client:NAME" or "chordd token --for operator:NAME" on one of the ring's
machines. chord prompts for the token, or reads it from standard input.

chord saves the ring's addresses and your token. A saved login is called a context, and the new
context becomes the default. It is named after the ring, unless you choose a name with --context. If
you have several contexts, "chord context --help" explains which one a command uses.`,
		Example: `  chord login 10.0.0.1:7400
  chord login 10.0.0.1:7400 --context prod < token`,
		Args: cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			addr, err := connect.CompleteAddr(args[0], defaultPort)
			if err != nil {
				return cli.Usagef("login: %q: %v", args[0], err)
			}
			return a.login(cmd.Context(), addr)
		},
	}
}

func (a *app) login(ctx context.Context, addr string) error {
	token, err := a.readToken(ctx)
	if errors.Is(err, errNoToken) && a.isPlaintext(ctx, addr) {
		return &cli.Failure{
			Exit: cli.ExitPrecondition, Code: "PLAINTEXT", Message: "login: the ring at " + addr + " is not encrypted, so no login is needed",
			Hint: fmt.Sprintf("chord --server %s get KEY", addr),
		}
	}
	if err != nil {
		return err
	}
	a.identity, a.identified = token, true
	c, err := a.operator(addr)
	if err != nil {
		return err
	}
	defer c.Close()
	m, err := call(ctx, c, "login", a.globals.timeout, c.Login, &chordv1.LoginRequest{})
	if err != nil {
		return err
	}
	lasting, err := access.ParseToken(m.GetToken())
	if err != nil {
		return fmt.Errorf("%s: %w", addr, err)
	}
	name := a.globals.context
	if name == "" {
		name = m.GetRing()
	}
	if name == "" {
		return &cli.Failure{Exit: cli.ExitUnavailable, Code: "NOT_READY", Message: addr + " has not joined its ring yet; retry in a few seconds", Retryable: true}
	}
	made := &access.Context{Name: name, Ring: m.GetRing(), Servers: []string{addr}, Token: lasting}
	if err := a.contexts.Save(made); err != nil {
		return &cli.Failure{Exit: cli.ExitPrecondition, Code: "CONTEXT", Message: "login: " + err.Error(), Hint: "To keep the existing context too, save this login under another name with --context NAME.", Err: err}
	}
	if err := a.contexts.Use(name); err != nil {
		return err
	}
	a.identity, a.globals.servers = made, made.Servers
	if a.JSON() {
		return a.PrintJSON(contextResult(made, true))
	}
	a.Printf("Logged in as %s to ring %s. Context %q is now the default, and is saved in %s%c.\n",
		lasting.Grant.Who(), made.Ring, name, underHome(a.contexts.Dir()), filepath.Separator)
	return nil
}

var errNoToken = errors.New("no token was entered")

// isPlaintext reports whether a server responds without encryption.
func (a *app) isPlaintext(ctx context.Context, addr string) bool {
	c, err := a.dial(rpc.DefaultClientConfig(addr))
	if err != nil {
		return false
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, diagnoseTimeout)
	defer cancel()
	_, err = c.Hello(ctx)
	return err == nil
}

// readToken reads what was pasted, or comes by standard input.
func (a *app) readToken(ctx context.Context) (*access.Context, error) {
	var text string
	if a.stdinTTY {
		var err error
		if text, err = connect.AskToken(ctx, a.Stderr, a.readHidden); err != nil {
			return nil, err
		}
	} else {
		raw, err := io.ReadAll(io.LimitReader(a.stdin, maxTokenText))
		if err == nil {
			raw, err = plaintext.Decode(raw)
		}
		if err != nil {
			return nil, fmt.Errorf("login: cannot read the token: %w", err)
		}
		text = string(raw)
	}
	as, err := access.OfToken(text)
	switch {
	case strings.TrimSpace(text) == "":
		f := cli.Usagef("login: %v", errNoToken)
		f.Err = errNoToken
		return nil, f.WithHint(`Create one on a server's machine with "chordd token --for client:NAME".`)
	case err != nil:
		return nil, cli.Usagef("login: %v", err).WithHint(`Copy the entire token from the output of "chordd token --for client:NAME".`)
	case as.Token.Grant.Role == access.Process:
		return nil, cli.Usagef("login: this is a join token for servers, and cannot be used to log in").
			WithHint(`Create a login token with "chordd token --for client:NAME" or "--for operator:NAME".`)
	}
	return as, nil
}

// maxTokenText is more than any token has.
const maxTokenText = 64 << 10

// underHome shortens a path as a shell does.
func underHome(path string) string {
	home, err := os.UserHomeDir()
	if rest, ok := strings.CutPrefix(path, home+string(filepath.Separator)); err == nil && ok {
		return filepath.Join("~", rest)
	}
	return path
}
