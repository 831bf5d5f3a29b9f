package dash

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/chordkv/chord/internal/dataformat/keyspace"
	"github.com/chordkv/chord/node"
	"github.com/chordkv/chord/rpc"
	"github.com/chordkv/chord/rpc/chunk"
)

// serveEdit changes or deletes a key, provided that it still has the version that the caller read.
func (d *Dashboard) serveEdit(w http.ResponseWriter, r *http.Request) error {
	if d.o.Lab == nil {
		return &Problem{
			Status: http.StatusForbidden, Code: "READ_ONLY", Message: "the dashboard can change keys only in a ring started with chordd --dev", Hint: `Use "chord put" and "chord del".`,
		}
	}
	named, key, err := keyOf(r)
	if err != nil {
		return err
	}
	op := node.Op{Kind: node.OpDelete, Key: key, Level: node.LevelQuorum}
	if r.Method == http.MethodPut {
		op.Kind = node.OpPut
		if op.Value, err = io.ReadAll(http.MaxBytesReader(w, r.Body, int64(d.o.MaxValueBytes))); err != nil {
			return &Problem{
				Status: http.StatusRequestEntityTooLarge, Code: "INVALID", Message: fmt.Sprintf("cannot read the value, which may have at most %d bytes: %v", d.o.MaxValueBytes, err),
				Hint: `Store larger values with "chord put --chunked".`,
			}
		}
	}
	if err := conditionOf(r, &op); err != nil {
		return err
	}
	client, err := d.client()
	if err != nil {
		return err
	}
	if err := keepKind(r.Context(), client, &op); err != nil {
		return err
	}
	rand.Read(op.Request[:]) // never fails
	result, err := chunk.Do(r.Context(), client, op)
	if err != nil {
		return err
	}
	d.o.Log.Info().Stringer("op", op.Kind).Int("db", named.Database).Bytes("key", key[len(keyspace.DatabasePrefix(named.Database)):]).Stringer("version", result.Version).Msg("key changed from the dashboard")
	return writeJSON(w, struct {
		namedKey
		Version string `json:"version"`
		Acks    int    `json:"acks"`
	}{named, result.Version.String(), result.Acks})
}

// conditionOf sets op's precondition from the request headers.
func conditionOf(r *http.Request, op *node.Op) error {
	match, none := r.Header.Get("If-Match"), r.Header.Get("If-None-Match")
	switch {
	case match != "" && none == "":
		version, err := node.ParseVersion(strings.Trim(match, `"`))
		if err != nil {
			return invalid("If-Match: %v", err)
		}
		op.If, op.Version = node.IfVersion, version
		return nil
	case none == "*" && match == "" && op.Kind == node.OpPut:
		op.If = node.IfAbsent
		return nil
	}
	return &Problem{
		Status: http.StatusPreconditionRequired, Code: "CONDITION", Message: "the request needs a precondition, so that it cannot overwrite a concurrent change",
		Hint: `Send "If-Match: VERSION" with the version that GET returned, or "If-None-Match: *" to create a key.`,
	}
}

// keepKind keeps a new value readable by the clients that wrote the old one. It preserves the flags, and refuses to
// replace a collection with a string.
func keepKind(ctx context.Context, client *rpc.Client, op *node.Op) error {
	if op.Kind != node.OpPut || op.If != node.IfVersion {
		return nil
	}
	was, err := client.Do(ctx, node.Op{Kind: node.OpGet, Key: op.Key, Level: node.LevelQuorum, Bare: true})
	if err != nil {
		return err
	}
	if was.Version != op.Version {
		return nil // the condition will not hold
	}
	if was.Form != node.Plain {
		return &Problem{
			Status: http.StatusConflict, Code: "FORM", Message: fmt.Sprintf("the key holds a Redis %v, not a string", was.Form),
			Hint: "Change it with redis-cli.",
		}
	}
	op.Flags = was.Flags
	return nil
}
