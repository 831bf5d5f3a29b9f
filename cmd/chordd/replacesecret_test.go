package main

import (
	"bytes"
	"crypto/rand"
	"slices"
	"testing"
	"time"

	"github.com/chordkv/chord/internal/cli"
	"github.com/chordkv/chord/node/store"
	"github.com/chordkv/chord/rpc/access"
)

// Only a stopped server gets a new secret, and it then no longer accepts the old one.
func TestSecretReplace(t *testing.T) {
	data, old := t.TempDir(), []access.Secret{{1}}
	replace := func(flags ...string) int {
		var out bytes.Buffer
		return run(t.Context(), environment{args: append([]string{"secret", "--replace"}, flags...), stdout: &out, stderr: &out})
	}
	if unnamed, empty := replace(), replace("--data", data); unnamed != cli.ExitUsage || empty != cli.ExitPrecondition {
		t.Errorf("got exit code %d without a directory, and %d without a secret", unnamed, empty)
	}
	dir, err := store.OpenDir(data, store.DirOptions{VNodes: 1, Random: rand.Reader, Now: time.Now})
	if err != nil {
		t.Fatal(err)
	}
	before := access.File{Secrets: old, Names: access.NewKeys(old).Names(), Listen: ":7400"}
	if err := dir.Keep(access.FileName, before.Encode()); err != nil {
		t.Fatal(err)
	}
	code := replace("--data", data)
	if kept, err := access.ReadFile(data); code == cli.ExitOK || !slices.Equal(kept.Secrets, old) {
		t.Errorf("a running server's secret was replaced: exit code %d (error: %v)", code, err)
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	code = replace("--data", data)
	kept, err := access.ReadFile(data)
	if code != cli.ExitOK || err != nil || len(kept.Secrets) != 1 || kept.Secrets[0] == old[0] {
		t.Fatalf("got exit code %d and %d secrets (error: %v), want one new secret", code, len(kept.Secrets), err)
	}
	if !slices.Equal(kept.Names, access.NewKeys(kept.Secrets).Names()) || kept.Listen != before.Listen || kept.Replaced.IsZero() {
		t.Errorf("got the names %q, the address %q and the time %v", kept.Names, kept.Listen, kept.Replaced)
	}
}
