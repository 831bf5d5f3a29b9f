package connect

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/term"

	"github.com/chordkv/chord/rpc/access"
)

// AskToken prompts for a token, and returns what the user has pasted. It asks for more while the token is incomplete,
// because a terminal may have broken the line that was copied.
func AskToken(ctx context.Context, prompts io.Writer, readLine func(context.Context) (string, error)) (text string, err error) {
	// Bound: an empty line ends the loop.
	for prompt := "Token: "; ; prompt = "Rest of the token: " {
		fmt.Fprint(prompts, prompt)
		line, err := readLine(ctx)
		fmt.Fprintln(prompts)
		if err != nil {
			return "", err
		}
		text += line
		if _, err := access.ParseToken(text); !errors.Is(err, access.ErrShort) || strings.TrimSpace(line) == "" {
			return text, nil
		}
	}
}

// ReadHidden reads a line from a terminal without echo. If ctx ends first, it restores the terminal.
func ReadHidden(ctx context.Context, f *os.File) (string, error) {
	terminal := int(f.Fd())
	before, err := term.GetState(terminal)
	if err != nil {
		return "", err
	}
	type read struct {
		line []byte
		err  error
	}
	done := make(chan read, 1)
	go func() {
		line, err := term.ReadPassword(terminal)
		done <- read{line, err}
	}()
	select {
	case r := <-done:
		return string(r.line), r.err
	case <-ctx.Done():
		_ = term.Restore(terminal, before) // it is about to be somebody else's
		return "", context.Cause(ctx)
	}
}
