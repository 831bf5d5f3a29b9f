package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/chordkv/chord/cmd/internal/connect"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/internal/host"
	"github.com/chordkv/chord/internal/input/shell"
	"github.com/chordkv/chord/rpc/access"
)

// showToken tells a person at a terminal how other machines join a new encrypted ring. The token must not be in a log.
// The other machine may have another shell, so the text always names the form that works in all of them.
func showToken(terminal io.Writer, local shell.Shell, joins access.Token, addr string) {
	const (
		intro  = "Created an encrypted ring. To add a server, run the command below on the new machine within an hour."
		secret = "Keep the token secret, because anyone who has it can take over the ring."
	)
	onWindows := "chordd --join " + shell.PowerShell.Quote(addr)
	if local == shell.PowerShell {
		fmt.Fprintf(terminal, "%s\n\n  %s\n\nThe command asks for this join token. %s\n\n  %s\n\n", intro, onWindows, secret, joins.Text())
		return
	}
	fmt.Fprintf(terminal, "%s The command contains a join token. %s\n\n  %s=%s chordd --join %s\n\n", intro, secret, tokenVariable, joins.Text(), local.Quote(addr))
	fmt.Fprintf(terminal, "On Windows, run only %s and paste the token when it asks.\n\n", onWindows)
}

// askForToken reads a join token from the terminal, and applies it as if it had been in the environment.
func (s *settings) askForToken(ctx context.Context, env environment) error {
	fmt.Fprintln(env.stderr, `The ring is encrypted. Paste a join token, which "chordd token" prints on any of the ring's machines.`)
	text, err := connect.AskToken(ctx, env.stderr, env.readHidden)
	text = strings.TrimSpace(text)
	switch {
	case ctx.Err() != nil:
		return &cli.Failure{Exit: cli.ExitInterrupted, Message: "interrupted", Err: err}
	case err != nil && !errors.Is(err, io.EOF):
		return fmt.Errorf("read the join token: %w", err)
	case text == "":
		return &host.AccessError{Err: host.ErrNoToken}
	}
	s.cfg.Token = text
	s.listenAsBefore() // with a token, the default is no longer the loopback address
	if problems := s.located(s.cfg.Validate()); len(problems) > 0 {
		return &configError{problems}
	}
	return nil
}
