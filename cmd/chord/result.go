package main

import (
	"crypto/rand"
	"fmt"
	"time"

	"github.com/chordkv/chord/cmd/chord/internal/format"
	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node"
)

// This file is what the commands on one key share.

// opJSON is what get and the writes print with -o json.
type opJSON struct {
	format.JSONPair
	Version string `json:"version"`
	Acks    int    `json:"acks"`
	Existed *bool  `json:"existed,omitempty"` // of a write: whether the key had a value before
	Number  *int64 `json:"number,omitempty"`  // incr, decr: the value afterwards
	TTL     *int64 `json:"ttl_ms,omitempty"`  // get, ttl: how long the key is there, if it expires
}

// newRequestID names a write, so that the client may repeat it without harm.
func newRequestID() (id node.RequestID) {
	rand.Read(id[:]) // never fails
	return id
}

func (a *app) opResult(key []byte, r node.Result) opJSON {
	out := opJSON{Version: r.Version.String(), Acks: r.Acks, Existed: &r.Found}
	out.Key, out.KeyBase64 = format.TextOrBase64(a.shownKey(key))
	if out.Expires = format.ExpiryText(r.Expires); r.Left > 0 {
		left := r.Left.Milliseconds()
		if r.Left == node.MaxTTL {
			left = r.Expires - time.Now().UnixMilli()
		}
		out.TTL = &left
	}
	return out
}

func notFound(op string, key []byte) *cli.Failure {
	return &cli.Failure{Exit: cli.ExitNotFound, Code: "NOT_FOUND", Message: fmt.Sprintf("%s %s: not found", op, format.QuoteKey(key)), Hint: escapeHint(key), Err: errNotFound}
}
