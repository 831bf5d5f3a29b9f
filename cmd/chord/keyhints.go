package main

import (
	"bytes"

	"github.com/chordkv/chord/cmd/chord/internal/format"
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

// notePattern explains why a prefix that looks like a pattern has matched nothing.
func (a *app) notePattern(prefix []byte, matches int64) {
	if matches == 0 && bytes.ContainsAny(prefix, "*?[") {
		a.Note("No key starts with %s. A prefix is literal, not a pattern, so omit the wildcard and what follows it.", format.QuoteKey(prefix))
	}
}
