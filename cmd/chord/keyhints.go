package main

import (
	"bytes"

	"github.com/spf13/cobra"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
)

// escapeHint returns a hint if a stored key that was not found is how a listing prints another key, and otherwise "".
func escapeHint(stored []byte) string {
	_, key := format.SplitKey(stored)
	other, err := format.Unescape(key)
	if err != nil || bytes.Equal(other, key) || !bytes.Equal(format.AppendEscaped(nil, other), key) {
		return ""
	}
	return `Keys are taken literally, but "chord keys" prints them with escapes. To pass keys on, use -0: chord keys -0 | chord mget -0 -`
}

// nullHint is for a list of lines that may be the output of "chord keys -0".
const nullHint = "If the keys on standard input are NUL-separated, add -0."

// lineHint returns a hint for a key that was given as a line or an argument, and has failed or was not found.
func lineHint(stored []byte) string {
	if bytes.HasSuffix(stored, []byte{0}) {
		return nullHint
	}
	return escapeHint(stored)
}

// hintAtFlagErrors replaces the hint of a flag error of cmd, unless hint returns "".
func hintAtFlagErrors(cmd *cobra.Command, hint func(error) string) {
	cmd.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		worded := cli.FlagError(cmd, err)
		if f, text := cli.AsFailure(worded), hint(err); f != nil && text != "" {
			return f.WithHint("%s", text)
		}
		return worded
	})
}

// notePattern explains why a prefix that looks like a pattern has matched nothing.
func (a *app) notePattern(prefix []byte, matches int64) {
	if matches == 0 && bytes.ContainsAny(prefix, "*?[") {
		a.Note("No key starts with %s. A prefix is literal, not a pattern, so omit the wildcard and what follows it.", format.QuoteKey(prefix))
	}
}
